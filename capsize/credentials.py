"""Finds the secrets in options, commands, variables and files, so that `masking.py` hides them.

Adapters and workers need the secrets, so options keep them. capsize notes them when it reads them, and masks them
where text leaves the process. The mask stays visible, so that a stored option says that it is incomplete.
SECURITY.md says what counts as a secret.
"""

import contextlib
import io
import os
import re
from collections.abc import Iterable, Mapping, Sequence
from functools import lru_cache
from pathlib import Path, PurePath
from typing import Any

from capsize.errors import UsageError
from capsize.masking import MASK, add_possible_secret, add_secret, add_secret_between, masked

THEN = "then."
"""Before the name of an option, it means the value of `--then`."""
MAX_FILE_BYTES = 256 << 10
"""Larger files are not searched."""
SOURCE_SUFFIXES = (".py", ".js", ".mjs", ".ts", ".go", ".rs", ".java", ".rb", ".c")
CONFIG_SUFFIXES = (".conf", ".cfg", ".ini", ".env", ".toml", ".yaml", ".yml", ".json", ".properties", ".hcl", ".xml")

_SECRET = re.compile(
    r".*(password|passwd|passphrase|secret|token|credential|cookie|apikey)|.*(?<!by)pass|secrets|credentials|pwd|pw|psk"
)
_KINDS_OF_KEY = {"api", "access", "private", "master", "encryption", "signing", "license", "licence", "auth"}
_MAYBE_SECRET = re.compile(r"key|.*auth|authorization|bearer|encrypt|signature|salt|licen[cs]e")
"""Such a name is often harmless, so its value counts only if it looks generated."""
_ABOUT_A_SECRET = re.compile(r"file|path|dir|url|name|id|type|mode|method|policy|enabled|ttl|timeout|length|size|m?s")
_GENERATED = re.compile(r"(?=.*[\dA-Z])(?=.*[A-Za-z])(?![./~])(?!.*\.[a-z]{2,4}$).{8,}")
_RANDOM = re.compile(r"(?=.*[A-Z])(?=.*[\d-])\w[\w+=-]{9,}|(?=.*\d)(?=.*[a-z])[a-z\d]{20,}")
"""In an argument, a variable or a configuration file, such a value may be a secret under any name."""
_NO_VALUE = re.compile(r"(?i)|true|false|on|off|yes|no|none|null|[01]|\*+|\$\w+|\$\(.*|.*\{[\w.:-]*\}.*|<.*>")
"""A switch, the mask, or a placeholder."""
_LOGIN = re.compile(r"""(?P<ssh>ssh)?://(?P<login>[^\s/?#"<>\\]*)@(?!sha256:)""", re.IGNORECASE)
_PARAMETER = re.compile(
    r"""([?&][\w.-]*(?:token|secret|password|credential|signature|\bsig|api_?key)=)([^\s&#"']+)""", re.IGNORECASE
)
_ASSIGNMENT = re.compile(
    r"""(?<![\w.-])(?=(?P<name>[\w.-]+)(?P<sign>["']?[ \t]*[:=][ \t]*|[ \t]+|>)(?:Bearer |Basic )?"""
    r"""(?:b?"(?:Bearer |Basic )?(?P<double>[^"\n]*)"|b?'(?P<single>[^'\n]*)'"""
    r"""|(?P<bare>[^\s"',;&<\[({=][^\s"',;&<]*)))"""
)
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
    if not words or name == "PWD" or _NO_VALUE.fullmatch(value) or _ABOUT_A_SECRET.fullmatch(words[-1]):
        return False
    if _SECRET.fullmatch(words[-1]) or (words[-1] == "key" and not _KINDS_OF_KEY.isdisjoint(words)):
        return True
    if any(map(_SECRET.fullmatch, words)):
        return not value[0].isdecimal() or _GENERATED.fullmatch(value) is not None
    return _MAYBE_SECRET.fullmatch(words[-1]) is not None and _GENERATED.fullmatch(value) is not None


def note_options(options: Mapping[str, object], prefix: str = "") -> None:
    """Note the secrets in the options of a system. `prefix` is `THEN` for those of an upgrade."""
    note_settings(options, Path())
    for name, value in options.items():
        if (stored := stored_option(name, value)) != str(value):
            _given[prefix + name, stored] = str(value)


def note_settings(settings: object, folder: Path | None = None, name: str = "") -> None:
    """Note the secrets in a table, the words of a command or a text, and in the files of `folder` that they name."""
    if isinstance(settings, Mapping):
        for key, value in settings.items():
            note_settings(value, folder, str(key))
    elif isinstance(settings, list | tuple):
        flag = ""
        for word in settings:
            note_settings(word, folder, flag)
            flag = word if isinstance(word, str) and re.fullmatch(r"--?[\w.-]+", word) else ""
    elif isinstance(settings, str | int):
        value = str(settings)
        flag, _, rest = value.partition("=")
        if rest and re.fullmatch(r"[\w.-]+", flag):
            note_settings(rest, folder, flag)
        if folder is not None and os.path.isfile(folder / value):  # noqa: PTH113 (the name may be too long)
            note_file(folder / value, name)
        elif not value.startswith("--"):
            _note_setting(name, value)
        _note_text(value)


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
        _note_random(match["double"] or match["single"] or match["bare"] or "" for match in _ASSIGNMENT.finditer(text))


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
        add_secret(value, re.split(r"[_.-]", name.strip("_.-"))[-1])
        if token := re.fullmatch(r"(?:Bearer|Basic) (\S+)", value):
            add_secret(token[1])


@lru_cache(maxsize=1024)
def _note_text(text: str, *, is_source: bool = False) -> None:
    """Note URLs, private keys, and settings such as `password: x`. In source code, only strings are values."""
    note_urls([text])
    for key in _PRIVATE_KEY.findall(text):
        for line in key.replace("\\n", "\n").split():
            add_secret(line)
    for match in _ASSIGNMENT.finditer(text):
        name, value = match["name"], match["double"] or match["single"] or (None if is_source else match["bare"])
        if value is None or value.startswith("--") or os.path.isfile(value):  # noqa: PTH113
            continue
        line_start = text.rfind("\n", 0, match.start()) + 1
        is_prose = match["sign"].isspace() and not name.startswith("-") and text[line_start : match.start()].strip()
        if not is_prose:
            _note_setting(name, value)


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
    """Return the options that must be given again. The URL of a `version` names a download, which may be cached."""
    stored = {name: stored_option(name, value) for name, value in options.items()}
    return [name for name, value in stored.items() if name.removeprefix(THEN) != "version" and is_masked(value)]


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
