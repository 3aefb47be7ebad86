"""Turn the bytes of a file into text. A byte order mark names the encoding; without one, it is UTF-8."""

import codecs

ENCODINGS = "UTF-8, or UTF-16 with a byte order mark"
_MARKS = {codecs.BOM_UTF16_LE: "utf-16-le", codecs.BOM_UTF16_BE: "utf-16-be"}


def encoding_of(start: bytes) -> str:
    """Return the encoding of a file that begins with these bytes."""
    return _MARKS.get(start[:2], "utf-8")


def decode(data: bytes, errors: str = "strict") -> str:
    """Return the text of a file, without its byte order mark. Raises UnicodeDecodeError; see `describe`.

    >>> decode("grün".encode("utf-16")), decode("grün".encode("utf-8-sig")), decode(b"gr\\xfcn", "replace")
    ('grün', 'grün', 'gr�n')
    """
    return data.decode(encoding_of(data), errors).removeprefix("\ufeff")


def describe(error: UnicodeDecodeError) -> str:
    """Return what is wrong with a file that could not be decoded, and what to do."""
    return f"the byte 0x{error.object[error.start]:02x} is not {error.encoding.upper()}; save the file as {ENCODINGS}"
