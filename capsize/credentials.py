"""Finds the secrets in options, commands, variables and files, so that `masking.py` hides them.

Adapters and workers need the secrets, so options keep them. capsize notes them when it reads them, and masks them
where text leaves the process. The mask stays visible, so that a stored option says that it is incomplete.
SECURITY.md says what counts as a secret.
"""

import contextlib
import io
import os
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import lru_cache
from pathlib import Path, PurePath
from typing import Any

from capsize.errors import UsageError
from capsize.masking import MASK, add_possible_secret, add_secret, add_secret_between, masked
from capsize.random_text import SYMBOL, looks_generated

THEN = "then."
"""Before the name of an option, it means the value of `--then`."""
MAX_FILE_BYTES = 256 << 10
"""Larger files are not searched."""
MAX_NESTING_VALUE = 100
"""A longer value without quotes is not searched for further settings, which would take quadratic time."""
SOURCE_SUFFIXES = (".py", ".js", ".mjs", ".ts", ".go", ".rs", ".java", ".rb", ".c")
CONFIG_SUFFIXES = (".conf", ".cfg", ".ini", ".env", ".toml", ".yaml", ".yml", ".json", ".properties", ".hcl", ".xml")

_SECRET = re.compile(
    r".*(passwords?|passwd|passphrase|passcode|secrets?|token|credentials?|cookie|(?<!by)pass|pwd?)|creds|psk"
    r"|.*(api|access|priv|private|secret|master|cluster|shared|hmac|unseal)key"
)
_PASSWORD = re.compile(r".*(password|passwd|secret)")
"""Under a name that ends so, even `none` or `1` is a secret."""
_KIND_OF_KEY = re.compile(
    r"api|access|private|master|admin|encrypt(ion)?|cipher|aes|sign(ing)?|licen[cs]e|auth|jwt|hmac"
    r"|cluster|gossip|join|(pre)?shared|(un)?seal|recovery"
)
_MAYBE_SECRET = re.compile(r"keys?|tokens|jwt|.*auth|authorization|bearer|encrypt|signature|salt|licen[cs]e")
"""Such a name is often harmless, so its value counts only if it looks generated."""
_ABOUT_A_SECRET = re.compile(
    r"file|path|dir|url|name|type|mode|method|policy|enabled|required|ttl|timeout|interval|expiry|lifetime|length|size"
    r"|count|limit|rate|bucket|shares|threshold|retries|m?s|backend|store|storage|engine|provider|driver|manager|plugin"
    r"|format|encoding|algorithm|algo?|scheme|kind|version|strategy|rotation|cache|prefix"
)
_SWITCH_NAMES = {"use", "allow", "require", "enable", "disable", "skip", "no", "with", "check", "verify", "has", "is"}
_GENERATED = re.compile(r"(?=.*[\dA-Z])(?=.*[A-Za-z])(?![./~])(?!.*\.[a-z]{2,4}$).{8,}")
_RANDOM = re.compile(r"(?=.*[A-Z])(?=.*[\d-])\w[\w+=-]{9,}|(?=.*\d)(?=.*[a-z])[a-z\d]{20,}")
"""In an argument, a variable or a configuration file, such a value may be a secret under any name."""
_SWITCH = re.compile(r"(?i)true|false|on|off|yes|no|none|null|[01]")
_NO_VALUE = re.compile(rf"{_SWITCH.pattern}|\**|\$?\{{[\w.:-]*\}}|\$\((cat\b|<).*")
"""A switch, the mask, or nothing but a placeholder."""
_QUANTITY = re.compile(r"\d{1,3}[a-z]{,2}")
_COMMIT = re.compile(r"[\w.+-]*[a-f\d]{7}([.+_-]([a-z]+|\d+))*")
_CHECKSUM = re.compile(r"sha256[=:][a-fA-F\d]{64}")
_LOGIN = re.compile(r"""(?P<ssh>ssh)?://(?P<login>[^\s/?#"<>\\]*)@(?!sha256:)""", re.IGNORECASE)
_PARAMETER = re.compile(
    r"""([?&][\w.-]*(?:token|secret|password|credential|signature|\bsig|api_?key)=)([^\s&#"']+)""", re.IGNORECASE
)
_BARE_LOGINS = (
    r"""(?:user(?:name)?|login|account|auth|(?<![\w-])-u(?!.\S+:\d+\b))["']?[ \t]*[:= ][ \t]*["']?"""
    r"""(?P<before>[a-z][\w.@-]*:)(?!//|:)(?P<secret>[^\s"']+)""",
    r"""(?:auth|authorization|header)["']?[ \t]*[:=][ \t]*["']?"""
    r"""(?P<before>(?:Bearer|Basic|Token) +)(?P<secret>[^\s"',;]+)""",
    r"""(?<![\w/.:@-])(?P<before>[a-z][\w.-]*+:)(?!//)(?P<secret>[^\s"']{1,200})@(?:tcp\d?|unix)\(""",
    r"""(?<![\w/.:@-])(?P<before>[a-z][\w.-]*+:)(?!\d+@)(?P<secret>[^\s"',/]{1,200})@(?!sha256:)[\w.-]*(?::\d|/)""",
)
"""Logins outside URLs: `--user me:…`, `Authorization: Bearer …`, `me:…@tcp(host)` and `me:…@host:5432`."""
_NAME = re.compile(
    r"""(?P<first>^[ \t]*+)?(?<![\w.-])(?P<name>[\w.-]++)(?P<sign>["']?[ \t]*+[:=][ \t]*|[ \t]+|>)""", re.MULTILINE
)
_VALUE = re.compile(
    r"""(?:Bearer |Basic )?(?:b?"(?:Bearer |Basic )?(?P<double>[^"\n]*)"|b?'(?P<single>[^'\n]*)'"""
    r"""|(?P<bare>[^\s"',;&<\[({=][^\s"',;&<]*))|"""
)
_WHOLE_WORD = re.compile(r"""(?!Bearer |Basic )(?=\S*\w)[^\s"']*[^\s"',;](?=[,;]?(\s|$))""")
"""The value of a setting that begins a line may contain what separates settings elsewhere."""
_PRIVATE_KEY = re.compile(r"-----BEGIN [A-Z ]*PRIVATE KEY-----(.*?)-----END", re.DOTALL)

_given: dict[tuple[str, str], str] = {}
"""The name of an option, and its value as capsize stores it -> the latest value that the user gave."""


# -- finding secrets -----------------------------------------------------------------------------------------------
def is_secret(name: str, value: str) -> bool:
    """Return whether a setting of this name holds a secret.

    >>> is_secret("PGPASSWORD", "x"), is_secret("secret_raft", "x"), is_secret("gossipKey", "pUqJrVyVRj5jsiYE")
    (True, True, True)
    >>> is_secret("key", "x"), is_secret("token_ttl", "5s"), is_secret("token_bucket", "10"), is_secret("PWD", "/a")
    (False, False, False, False)
    """
    words = _words(name)
    is_variable = value.startswith("$") and value[1:] in os.environ
    if not words or name in ("PWD", "OLDPWD") or is_variable or _NO_VALUE.fullmatch(value):
        return False
    if _names_secret(name):
        return not _QUANTITY.fullmatch(value) or words[-1] in ("key", "id") or bool(_SECRET.fullmatch(words[-1]))
    return _MAYBE_SECRET.fullmatch(words[-1]) is not None and _GENERATED.fullmatch(value) is not None


def note_options(options: Mapping[str, object], prefix: str = "") -> None:
    """Note the secrets in options that the user gave, also for `with_secrets`. `prefix` is `THEN` for an upgrade."""
    note_option_values(options)
    for name, value in options.items():
        if (stored := stored_option(name, value)) != str(value):
            _given[prefix + name, stored] = str(value)


def note_option_values(options: Mapping[str, object]) -> None:
    """Note the secrets in the options of a system."""
    note_settings(options, Path())
    for name, value in options.items():
        _note_option(name, str(value))


def note_settings(settings: object, folder: Path | None = None, name: str = "") -> None:
    """Note the secrets in a table, the words of a command or a text, and in the files of `folder` that they name."""
    if isinstance(settings, Mapping):
        for key, value in settings.items():
            note_settings(value, folder, str(key))
    elif isinstance(settings, list | tuple):
        flag = ""
        for word in settings:
            note_settings(word, folder, "" if str(word).startswith("--") else flag)
            flag = word if isinstance(word, str) and re.fullmatch(r"--?[\w.-]+", word) else ""
    elif isinstance(settings, str | int):
        value = str(settings)
        flag, _, rest = value.partition("=")
        if rest and re.fullmatch(r"[\w.-]+", flag):
            note_settings(rest, folder, flag)
        if folder is not None and os.path.isfile(folder / value):  # noqa: PTH113 (the name may be too long)
            note_file(folder / value, name)
        else:
            _note_setting(name, value)
        _note_text(value)
        _note_bare_logins(f"{name}={value}")


def note_command(argv: Sequence[str], env: Mapping[str, str], folder: Path | None = None) -> None:
    """Note the secrets in the arguments and variables of a program that runs in `folder`, or on a node."""
    note_settings([argv[1:], env], folder)
    _note_random(map(str, [*argv[1:], *env.values()]))


def note_file(path: Path, name: str = "") -> None:
    """Note the secrets in a file that the setting `name` names, or in the keys and configuration files of a folder."""
    with contextlib.suppress(OSError):
        if path.is_dir():
            for each in path.rglob("*"):
                if _is_configuration(each) and each.is_file():
                    note_file(each)
        elif path.is_file() and path.stat().st_size <= MAX_FILE_BYTES:
            note_content(path.read_bytes(), str(path), name)


def note_content(content: bytes, path: str, name: str = "") -> None:
    """Note the secrets in the content of the file at `path`."""
    if len(content) > MAX_FILE_BYTES or b"\0" in content:
        return
    text, file = content.decode(errors="replace").strip(), PurePath(path)
    if len(text.split()) == 1:  # the file may be nothing but the secret
        for each in (re.sub(r"(?i)[_-]?(file|path)$", "", name), file.stem, file.suffix, file.parent.name):
            _note_setting(each, text)
    _note_text(text, is_source=file.suffix in SOURCE_SUFFIXES)
    if file.name.endswith(CONFIG_SUFFIXES):
        _note_random(value["double"] or value["single"] or value["bare"] or "" for _, value in _assignments(text))


def note_archive(archive: bytes, path: str) -> None:
    """Note the secrets in a tar archive of the file or folder at `path`."""
    import tarfile

    with tarfile.open(fileobj=io.BytesIO(archive)) as tar:
        for member in tar:
            inside = member.name.partition("/")[2]
            file = PurePath(path, inside)
            is_wanted = member.isfile() and (not inside or _is_configuration(file))
            if is_wanted and (stream := tar.extractfile(member)):
                note_content(stream.read(MAX_FILE_BYTES + 1), str(file))


def note_urls(texts: Iterable[str]) -> None:
    """Note the logins and the secret query parameters of the URLs in these texts."""
    for text in texts:
        if "://" not in text:
            continue
        from urllib.parse import unquote

        for match in _LOGIN.finditer(text):
            user, _, password = match["login"].partition(":")
            if match["ssh"] and not _NO_VALUE.fullmatch(password):  # there, the user name is no secret
                add_secret_between(password, f"://{user}:", "@")
            elif not match["ssh"] and not _NO_VALUE.fullmatch(match["login"]):
                add_secret_between(match["login"], "://", "@")
                if password or _GENERATED.fullmatch(user):
                    add_secret(unquote(match["login"]))
            _note_setting("password", unquote(password))
        for start, value in _PARAMETER.findall(text):
            if not _NO_VALUE.fullmatch(value):
                add_secret(value, start[1:-1])


@lru_cache(maxsize=1024)
def _note_option(name: str, value: str) -> None:
    """Note any value under a secret name, and what looks generated under any name. An option is no template."""
    words = _words(name)
    is_password = _PASSWORD.fullmatch("".join(words)) and _SWITCH_NAMES.isdisjoint(words)
    is_switch = _SWITCH.fullmatch(value) and not is_password
    if _names_secret(name) and value.strip("*") and not is_switch and not os.path.isfile(value):  # noqa: PTH113
        add_secret(value, _ending(name))
    for part in _generated_parts(_CHECKSUM.sub("", value)):
        if name.removeprefix(THEN) != "version" or not _COMMIT.fullmatch(part):  # a report must say what it tested
            add_secret(part, _ending(name))


def _generated_parts(value: str) -> Iterator[str]:
    """Yield what looks generated in a value, which may also be a list, a command or a URL. Paths do not count."""
    for word in value.split():
        if "://" in word and not word.startswith("file:"):
            parts = re.findall(r"[\w.%+-]+", without_credentials(word))
        else:
            parts = re.findall(r"[\w.~+/-]+(?:=+(?![\w.~+/-]))?", word)
            if SYMBOL.search(word):
                parts.append(word)
        yield from (part for part in parts if looks_generated(part) and not _is_path(part))


def _is_path(text: str) -> bool:
    top = re.match(r"/?[^/]*", text)
    return top is not None and (top[0] == "~" or os.path.exists(top[0]))  # noqa: PTH110 (the name may be too long)


def _names_secret(name: str) -> bool:
    words = _words(name)
    if not words or _ABOUT_A_SECRET.fullmatch(words[-1]):
        return False
    return any(map(_SECRET.fullmatch, words)) or (words[-1] == "key" and any(map(_KIND_OF_KEY.fullmatch, words)))


def _ending(name: str) -> str:
    """Return the end of a name, which other spellings of the setting keep.

    >>> _ending("--db-password"), _ending("vault.secret_id"), _ending("api_key")
    ('password', 'secret_id', 'key')
    """
    parts = list(re.finditer(r"[^_.-]+", name))
    secret = [part for part in parts if any(map(_SECRET.fullmatch, _words(part[0])))]
    return name[(secret or parts)[-1].start() :] if parts else name


def _note_random(values: Iterable[str]) -> None:
    for value in filter(_RANDOM.fullmatch, values):
        add_possible_secret(value)


def _words(name: str) -> list[str]:
    return [word.lower() for word in re.findall(r"[A-Z]+(?![a-z])|[A-Z]?[a-z]+", name)]


def _is_configuration(file: PurePath) -> bool:
    names = (file.stem, file.suffix, file.parent.name)
    if file.suffix in (*SOURCE_SUFFIXES, ".pyc"):
        return False
    return file.name.endswith((*CONFIG_SUFFIXES, ".pem", ".key")) or any(is_secret(name, "x") for name in names)


@lru_cache(maxsize=4096)
def _note_setting(name: str, value: str) -> None:
    if is_secret(name, value):
        add_secret(value, _ending(name))
        if token := re.fullmatch(r"(?:Bearer|Basic) (\S+)", value):
            add_secret(token[1])


@lru_cache(maxsize=1024)
def _note_text(text: str, *, is_source: bool = False) -> None:
    """Note URLs, private keys, and settings such as `password: x`. In source code, only strings are values."""
    note_urls([text])
    _note_bare_logins(text)
    for key in _PRIVATE_KEY.findall(text):
        for line in key.replace("\\n", "\n").split():
            add_secret(line)
    for setting, match in _assignments(text):
        name, quoted, is_first = setting["name"], match["double"] or match["single"], setting["first"] is not None
        if setting["sign"].isspace() and not name.startswith("-") and not is_first:  # a word of a sentence
            continue
        values = [quoted] if quoted or is_source else [match["bare"]]
        if is_first and not is_source and (word := _WHOLE_WORD.match(text, setting.end())):
            values.append(word[0])
        for value in values:
            if value and is_secret(name, value) and not value.startswith("--") and not os.path.isfile(value):  # noqa: PTH113
                _note_setting(name, value)


@lru_cache(maxsize=1024)
def _note_bare_logins(text: str) -> None:
    for pattern in _BARE_LOGINS:
        for login in re.finditer(pattern, text, re.IGNORECASE):
            if is_secret("password", login["secret"]):
                add_secret(login["secret"])
                add_secret_between(login["secret"], login["before"], "")


def _assignments(text: str) -> Iterator[tuple[re.Match[str], re.Match[str]]]:
    """Yield each name in `text` with the value after it."""
    position = 0
    while (name := _NAME.search(text, position)) and (value := _VALUE.match(text, name.end())):
        yield name, value
        position = value.end() if len(value["bare"] or "") > MAX_NESTING_VALUE else name.end()


# -- stored options ------------------------------------------------------------------------------------------------
def stored_option(name: str, value: object) -> str:
    """Return the value of an option as capsize stores it."""
    return masked(f"{name}={value}").partition("=")[2]


def is_masked(text: str) -> bool:
    """Return whether `text` has the mask in the place of a secret.

    >>> is_masked("db://***@local"), is_masked("***"), is_masked("db://me:a***b@local")
    (True, True, False)
    """
    return re.search(rf"(?<![\w*]){re.escape(MASK)}(?![\w*])", text) is not None


def is_stored_as(name: str, given: str, stored: object) -> bool:
    """Return whether an option is unchanged, apart from its secrets. Another login, or none, fixes no bug."""
    note_options({name: given})
    forms = {without_credentials(each) for each in (given, MASK, stored_option(name, given))}
    return isinstance(stored, str) and without_credentials(stored) in forms


def lacking(options: Mapping[str, object]) -> list[str]:
    """Return the options that must be given again. A `version` needs no login: its download may be cached."""
    stored = {name: stored_option(name, value) for name, value in options.items()}
    return [
        name
        for name, value in stored.items()
        if is_masked(without_credentials(value) if name.removeprefix(THEN) == "version" else value)
    ]


def refuse_masked(options: Mapping[str, object]) -> None:
    """Raise UsageError for options that lack their secrets: without them, a run tests something else."""
    if names := lacking({name: value for name, value in options.items() if is_masked(str(value))}):
        flags = " ".join(f"--opt {name}=…" for name in names)
        raise UsageError(f"secrets are not stored, so the value of {', '.join(names)} is missing; pass {flags}")


def with_secrets(data: Any, name: str = "") -> Any:
    """Return stored JSON with the secrets of those options that the user has given again."""
    if isinstance(data, Mapping):
        prefix = THEN if name == "then" else ""
        return {key: with_secrets(value, prefix + key) for key, value in data.items()}
    if isinstance(data, list):
        return [with_secrets(item) for item in data]
    return _given.get((name, data), data) if isinstance(data, str) else data


def without_credentials(text: str) -> str:
    """Return `text` without the logins and the secret query parameters of its URLs.

    The user name goes too, because it is often a token. Only an ssh URL keeps it: there, the secret is a key.

    >>> without_credentials("version=https://me:secret@example.org/etcd.tar.gz?arch=arm&private_token=1")
    'version=https://example.org/etcd.tar.gz?arch=arm&private_token='
    >>> without_credentials("ssh://git:secret@example.org/capsize@main docker://etcd:3@sha256:ab")
    'ssh://git@example.org/capsize@main docker://etcd:3@sha256:ab'
    """
    return _PARAMETER.sub(r"\1", _LOGIN.sub(_without_login, text))


def _without_login(match: re.Match[str]) -> str:
    if match["ssh"]:
        return f"{match['ssh']}://{match['login'].partition(':')[0]}@"
    return "://"
