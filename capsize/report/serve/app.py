"""The pages of `capsize serve`. They are read-only and show only files inside the store.

Every answer has a content security policy. Reports contain a script, so they are served as sandboxed documents: even a
forged report cannot read other pages.
"""

import asyncio
import json
import logging
import secrets
import shlex
from collections import Counter
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any, BinaryIO
from urllib.parse import quote, urlencode

from markupsafe import escape
from starlette.applications import Starlette
from starlette.concurrency import run_in_threadpool
from starlette.middleware import Middleware
from starlette.requests import HTTPConnection, Request
from starlette.responses import (
    HTMLResponse,
    JSONResponse,
    PlainTextResponse,
    RedirectResponse,
    Response,
    StreamingResponse,
)
from starlette.routing import Route
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from capsize.errors import StoreError
from capsize.history.store import DATA, REPORT, STACKS, SUITES
from capsize.report.html.page import render
from capsize.report.serve import logs
from capsize.report.serve.compare import compare, compare_results, only_test
from capsize.report.serve.confined import Absent, Confined, StoredFile, parts_of
from capsize.report.serve.hunts import hunt_page, hunts
from capsize.report.serve.live import Tail
from capsize.report.serve.pages import STATIC, html, inline_style
from capsize.report.serve.run_list import SORTS, STATES, Catalogue, RunRow, choose
from capsize.report.text import axes_of

log = logging.getLogger(__name__)
PAGE_POLICY = (
    "default-src 'none'; style-src 'self'; script-src 'self'; connect-src 'self'; img-src 'self' data:; "
    "base-uri 'none'; form-action 'self'; frame-ancestors 'none'"
)
REPORT_POLICY = (
    "sandbox allow-scripts allow-forms; default-src 'none'; style-src 'unsafe-inline'; script-src 'unsafe-inline'; "
    "img-src data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
)
TOKEN_POLICY = (
    "default-src 'none'; style-src 'unsafe-inline'; img-src data:; base-uri 'none'; form-action 'self'; "
    "frame-ancestors 'none'"
)
FILE_POLICY = "sandbox; default-src 'none'; frame-ancestors 'none'"
HEADERS = (
    (b"x-content-type-options", b"nosniff"),
    (b"referrer-policy", b"no-referrer"),
    (b"cross-origin-resource-policy", b"same-origin"),
    (b"cache-control", b"no-store"),
)
PAGE_ROWS = 200
TEXTS = {"json", "jsonl", "log", "txt", "toml", "edn", "md", "csv", "yaml", "yml", "conf", "cfg", "html", "htm", "svg"}
TICK_S = 1.0
THEME_COOKIE, THEMES, YEAR_S = "capsize-theme", ("light", "dark"), 365 * 24 * 3600
Handler = Callable[[Request, "Served"], Response]
"""Makes a page. It may block: Starlette calls it in a thread."""


class Served:
    """What all pages share: the store, its catalogue, and the signal that the server is ending."""

    def __init__(self, root: Path) -> None:
        self.store = Confined(root)
        self.catalogue = Catalogue(self.store)
        self.ending = asyncio.Event()


def application(root: Path, *, token: str, hosts: list[str] | None = None) -> Starlette:
    """Return the web application for the store at `root`. `_Guard` explains `token` and `hosts`."""
    served = Served(root)
    pages: dict[str, Handler] = {
        "/": _index,
        "/rows": _index_rows,
        "/campaigns": _campaigns,
        "/campaign/{name}": _campaign,
        "/hunt/{name}": _hunt,
        "/compare": _compare,
        "/latest": _latest,
        f"/run/{SUITES}/{{name}}.html": _suite,
        "/run/{name}/{run_id}": _run,
        "/run/{name}/{run_id}/live": _live,
        "/run/{name}/{run_id}/events": _events,
        "/run/{name}/{run_id}/files/{path:path}": _files,
        "/run/{name}/{run_id}/report.html": _report,
        **{f"/run/{{name}}/{{run_id}}/{folder}/{{path:path}}": _linked_file for folder in ("nodes", STACKS, DATA)},
        "/static/{name}": _static,
        "/theme/{name}": _theme,
    }
    routes = [Route(path, _guarded(page, served), methods=["GET"]) for path, page in pages.items()]
    missing: dict[Any, Any] = dict.fromkeys((404, 405), _http_error)
    app = Starlette(
        routes=routes, middleware=[Middleware(_Guard, token=token, hosts=hosts or [])], exception_handlers=missing
    )
    app.state.served = served
    return app


class _Guard:
    """Adds the security headers to every answer, errors included.

    It refuses requests without `token`. A browser brings it once in the address, and then as a cookie.
    With `hosts`, it refuses requests with another Host header, which is how DNS rebinding from a web page looks.
    """

    def __init__(self, app: ASGIApp, token: str, hosts: list[str]) -> None:
        self.app = app
        self.token = token.encode()
        self.cookie = f"capsize-{secrets.token_hex(4)}"
        """Browsers share cookies between the ports of a host, so each server has its own name."""
        self.hosts = {host.strip("[]").lower() for host in hosts}

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        async def sent(message: Message) -> None:
            if message["type"] == "http.response.start":
                given = list(message.get("headers", ()))
                names = {name for name, _ in given}
                wanted = [*HEADERS, (b"content-security-policy", PAGE_POLICY.encode())]
                if brings_token:
                    cookie = f"{self.cookie}={self.token.decode()}; Path=/; HttpOnly; SameSite=Lax"
                    given.append((b"set-cookie", cookie.encode()))
                message["headers"] = given + [header for header in wanted if header[0] not in names]
            await send(message)

        named = dict(scope.get("headers", ())).get(b"host", b"").decode("latin-1").lower()
        name = named.partition("]")[0].strip("[") if named.startswith("[") else named.partition(":")[0]
        request, app = HTTPConnection(scope), self.app
        given_token = request.query_params.get("token", "").strip().rpartition("token=")[2]  # or a whole address
        brings_token = self._is_token(given_token)
        if self.hosts and name not in self.hosts:
            app = PlainTextResponse("unknown host name", 421)
        elif not brings_token and not self._is_token(request.cookies.get(self.cookie, "")):
            query = [(key, value) for key, value in request.query_params.multi_items() if key != "token"]
            page = html("token.html.j2", style=inline_style(), query=query, is_wrong=bool(given_token))
            app = HTMLResponse(page, 403, {"content-security-policy": TOKEN_POLICY})
        await app(scope, receive, sent)

    def _is_token(self, text: str) -> bool:
        return secrets.compare_digest(text.encode(errors="replace"), self.token)


def _guarded(page: Handler, served: Served) -> Callable[[Request], Response]:
    def answer(request: Request) -> Response:
        try:
            return page(request, served)
        except Absent:
            return _not_found("The store has no such file or run.")
        except StoreError as error:  # written by a newer capsize
            return _not_found(str(error))
        except Exception:  # a damaged file must only break its own page
            log.exception("%s could not be shown", request.url.path)
            return _not_found("A file of this page is damaged. The server's log has the details.")

    return answer


def _page(template: str, **facts: Any) -> Response:
    return HTMLResponse(html(f"{template}.html.j2", **facts))


def _found[T](item: T | None) -> T:
    """Return what the store has at an address. Raises Absent for None."""
    if item is None:
        raise Absent
    return item


def _not_found(why: str, code: int = 404) -> Response:
    return HTMLResponse(html("missing.html.j2", title="not found", why=why), code)


async def _http_error(_request: Request, error: Exception) -> Response:
    code = int(getattr(error, "status_code", 404))
    return _not_found("These pages are read-only." if code == 405 else "There is no such page.", code)


# -- lists -----------------------------------------------------------------------------------------------------------


def _filters(request: Request) -> dict[str, Any]:
    """Return the filters and the sort order of a list; invalid values are ignored."""
    given = request.query_params
    sort = given.get("sort", "-started")
    return {
        "text": given.get("q", "")[:200],
        "states": [word for word in given.getlist("state") if word in STATES],
        "system": given.get("system", "")[:80],
        "workload": given.get("workload", "")[:80],
        "fault": given.get("fault", "")[:80],
        "campaign": given.get("campaign", "")[:120],
        "sort": sort if sort.removeprefix("-") in SORTS else "-started",
    }


def _listing(request: Request, served: Served) -> dict[str, Any]:
    rows = served.catalogue.rows()
    asked = _filters(request)
    chosen = choose(rows, **asked)
    number = request.query_params.get("page", "1")
    page = int(number) if number.isdecimal() and len(number) < 6 else 1
    pages = max(1, -(-len(chosen) // PAGE_ROWS))
    page = min(max(1, page), pages)

    def link(**changed: Any) -> str:
        query = {"q": asked["text"], **{word: asked[word] for word in ("system", "workload", "fault", "campaign")}}
        query |= {"state": asked["states"], "sort": asked["sort"]} | changed
        return "?" + urlencode({word: value for word, value in query.items() if value}, doseq=True)

    counts = Counter(row.state for row in rows)
    return {
        "rows": chosen[(page - 1) * PAGE_ROWS : page * PAGE_ROWS],
        "count": len(chosen),
        "total": len(rows),
        "page": page,
        "pages": pages,
        "asked": asked,
        "link": link,
        "sorts": list(SORTS),
        "states": {state: counts[state] for state in STATES if counts[state]},
        "systems": sorted({row.system for row in rows if row.system}),
        "workloads": sorted({row.workload for row in rows if row.workload}),
        "faults": sorted({fault for row in rows for fault in row.faults}),
        "running": any(row.goes_on for row in rows),
    }


def _index(request: Request, served: Served) -> Response:
    return _page("index", title="runs", store=str(served.store.root), **_listing(request, served))


def _index_rows(request: Request, served: Served) -> Response:
    return _page("rows", **_listing(request, served))


def _campaigns(_request: Request, served: Served) -> Response:
    return _page("campaigns", title="campaigns", campaigns=served.catalogue.campaigns(), hunts=hunts(served.store))


def _hunt(request: Request, served: Served) -> Response:
    parts = _parts(request)
    hunt = _found(hunt_page(served.store, parts[1]) if len(parts) == 2 else None)
    return _page("hunt", title=f"hunt {hunt['name']}", hunt=hunt)


def _campaign(request: Request, served: Served) -> Response:
    parts = _parts(request)
    return _page("campaign", campaign=_found(served.catalogue.campaign(parts[1]) if len(parts) == 2 else None))


def _latest(_request: Request, served: Served) -> Response:
    return RedirectResponse(url_of(_found(next(iter(served.catalogue.rows()), None))), 302)


def _compare(request: Request, served: Served) -> Response:
    given = [word for word in request.query_params.getlist("run") if word][:3]
    runs = [row for word in given if (row := served.catalogue.row_at(word))]
    if len(given) != 2 or len(runs) != 2:
        picked = [f"{row.name}/{row.run_id}" for row in runs]
        return _page("choose", title="compare", rows=served.catalogue.rows()[:2000], picked=picked, given=given)
    left, right = (only_test(served.catalogue, row) for row in runs)
    made = compare(served.catalogue, left, right) if left and right else None
    return _page("compare", title="compare", runs=runs, results=compare_results(served.catalogue, *runs), made=made)


# -- one run or test ---------------------------------------------------------------------------------------------------


def url_of(row: RunRow, *more: str) -> str:
    """Return the path of a run's page, or of something below it."""
    return "/" + "/".join(quote(part, safe="", errors="surrogateescape") for part in ("run", *row.path, *more))


def _parts(request: Request) -> tuple[str, ...]:
    """Return the decoded parts of the path; a part with an encoded slash is refused."""
    raw = request.scope.get("raw_path") or quote(request.scope["path"]).encode()
    return parts_of(raw)


def _chosen(request: Request, served: Served) -> RunRow:
    return _found(served.catalogue.row(*_parts(request)[1:3]))


def _suite(request: Request, served: Served) -> Response:
    path = _parts(request)[1:]
    row = _found(next((row for row in served.catalogue.rows() if row.path == path), None))
    return _not_found(row.because) if row.record is None else _page("suite", row=row)


def _run(request: Request, served: Served) -> Response:
    row = _chosen(request, served)
    verdict = served.catalogue.run(*row.path).verdict
    same = [other for other in served.catalogue.rows() if (other.system, other.workload) == (row.system, row.workload)]
    same = [other for other in same if other.path != row.path]
    return _page(
        "run",
        title=f"{row.name} {row.run_id}",
        row=row,
        verdict=verdict,
        axes=axes_of(verdict),
        files=_tree(served, row),
        others=same[:200],
        whole=served.catalogue.whole_of(row),
    )


def _tree(served: Served, row: RunRow, *inside: str) -> list[tuple[tuple[str, ...], StoredFile]]:
    """Return up to 2,000 files of a run, from folders up to four levels deep."""
    files: list[tuple[tuple[str, ...], StoredFile]] = []
    for entry in served.store.entries(*row.path, *inside):
        if len(files) > 2_000:
            break
        if entry.folder and len(inside) < 4:
            files += _tree(served, row, *inside, entry.name)
        elif not entry.folder:
            files.append(((*inside, entry.name), entry))
    return files


def _report(request: Request, served: Served) -> Response:
    """Return the stored report; without one, render it in memory."""
    row = _chosen(request, served)
    try:
        page = served.store.read(*row.path, REPORT, most=512 << 20)
    except Absent:
        with served.store.copied(*row.path) as folder:
            root = escape(shlex.quote(str(served.store.root)))  # its commands must not name the copy
            page = render(folder).replace(str(folder.parents[1]), root).encode("utf-8", "backslashreplace")
    bar = html("bar.html.j2", row=row, whole=served.catalogue.whole_of(row)).encode()
    theme = next((each for each in THEMES if each == request.cookies.get(THEME_COOKIE)), "")
    page = page.replace(b"<html ", f'<html data-theme="{theme}" data-theme-url="/theme/" '.encode(), 1)
    return HTMLResponse(page.replace(b"<body>", b"<body>" + bar, 1), headers={"content-security-policy": REPORT_POLICY})


def _linked_file(request: Request, served: Served) -> Response:
    """Lead a relative link of the stored report to the page of that file."""
    row, path = _chosen(request, served), _parts(request)[3:]
    served.store.open(*row.path, *path).close()
    return RedirectResponse(url_of(row, "files", *path), 302)


def _files(request: Request, served: Served) -> Response:
    row, path = _chosen(request, served), _parts(request)[4:]
    if not path:
        raise Absent
    if "raw" in request.query_params or path[-1].endswith(".gz"):
        file = served.store.open(*row.path, *path)
        is_text = path[-1].rsplit(".", 1)[-1].lower() in TEXTS
        kind = "text/plain; charset=utf-8" if is_text else "application/octet-stream"
        name = quote(path[-1], safe="", errors="surrogateescape")
        headers = {
            "content-security-policy": FILE_POLICY,
            "content-disposition": f"attachment; filename*=UTF-8''{name}",
        }
        return StreamingResponse(_chunks(file), media_type=kind, headers=headers)
    at = request.query_params.get("at", "0")
    offset = -1 if at == "end" else int(at) if at.isdecimal() and len(at) < 16 else 0
    with served.store.open(*row.path, *path) as file:
        shown = logs.page(file, at=offset, find=request.query_params.get("find", "")[:200])
    return _page("file", title=path[-1], row=row, path=path, page=shown, url=url_of(row, "files", *path))


def _chunks(file: BinaryIO) -> Iterator[bytes]:
    with file:
        while data := file.read(1 << 18):
            yield data


def _live(request: Request, served: Served) -> Response:
    row = _chosen(request, served)
    return _page("live", title=f"live {row.name}", row=row, now=_now(Tail(served.store, row.path), served))


def _now(tail: Tail, served: Served) -> dict[str, Any]:
    """Read a run's history to its end, and return what the live page shows."""
    while tail.advance():
        pass
    row = served.catalogue.row(*tail.path)
    return tail.snapshot() | {"state": "not judged" if row is None else row.state}


def _events(request: Request, served: Served) -> Response:
    tail = Tail(served.store, _chosen(request, served).path)
    if "once" in request.query_params:
        return JSONResponse(_now(tail, served))
    return StreamingResponse(_follow(request, served, tail), media_type="text/event-stream")


async def _follow(request: Request, served: Served, tail: Tail) -> AsyncIterator[bytes]:
    """Yield one snapshot per second until the run, the connection or the server ends."""
    yield b"retry: 2000\n\n"
    while not served.ending.is_set() and not await request.is_disconnected():
        now = await run_in_threadpool(_now, tail, served)
        yield b"data: " + json.dumps(now).encode() + b"\n\n"
        if now["state"] != "running":
            return
        with suppress(TimeoutError):
            await asyncio.wait_for(served.ending.wait(), TICK_S)


def _theme(request: Request, _served: Served) -> Response:
    """Remember the theme for a report, whose sandbox keeps it from setting the cookie itself."""
    response, theme = Response(status_code=204), request.path_params["name"]
    response.set_cookie(THEME_COOKIE, _found(theme if theme in THEMES else None), max_age=YEAR_S)
    return response


def _static(request: Request, _served: Served) -> Response:
    name = request.path_params["name"]
    kind = "text/css" if name.endswith(".css") else "text/javascript"
    content = (_found(STATIC.get(name)) / name).read_bytes()
    return Response(content, media_type=kind, headers={"cache-control": "max-age=300"})
