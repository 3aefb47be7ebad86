"""Tells generated text, such as a token or a key, from names, numbers and versions."""

import re

MIN_LENGTH = 10
MIN_NOISE = 7
"""Text with this many letters and numbers outside words may be generated."""
MIN_NOISE_WITHOUT_DIGITS = 12
MIN_MEAN_SEGMENT = 2.8
"""The words and numbers of a name such as `MaxInt32` are longer, on average."""
SYMBOL = re.compile(r"[!#$%^&*?<>|]")
"""Generators of passwords mix these in, like digits."""

_PIECE = re.compile(r"[A-Za-z\d]+")
_NEUTRAL = re.compile(r"[A-Za-z]{,3}\d*|(\d+(h|ms?|s|[KMGT]i?B?))+")
"""A number, an abbreviation, a duration or a size."""
_TERMS = re.compile(
    r"(?i)((xxh(ash)?|crc|fnv|md5|sha|blake|murmur|adler|siphash|zstd|lz4|lzma|lzo|zlib|gzip|bzip|snappy|brotli"
    r"|aes|gcm|cbc|chacha|poly|hmac|ecdsa|ecdhe|rsa|pbkdf|tls|grpc|http|rocksdb|lmdb|mdbx)\d*+[a-z]{,2}\d*+){1,4}"
)
"""Names of algorithms and formats, which look like noise, with their variants."""
_VERSION = re.compile(r"(?<![A-Za-z\d])v\d+(?![A-Za-z\d])")
_ENCODED = re.compile(r"(?=(\d*\D){3})(?=.*\d)([a-z\d]{16,}|[A-Z\d]{16,})|[A-Z]{20,}|[a-f\d]{12,}")
"""Hexadecimal, base 32 and the like, which often have words by chance."""
_SEGMENT = re.compile(r"[A-Z]?[a-z]+|[A-Z]+(?![a-z])|\d+")
_UNSPEAKABLE = re.compile(r"(?i)[^aeiouy]{5}|^[^aeiouy]+$|q(?![ul])|j[^aeiou]|[^aeiounby]x|[vz][^aeiouylrz]|[fhkw][vz]")


def looks_generated(text: str) -> bool:
    """Return whether more of `text` is noise than words.

    >>> [looks_generated(text) for text in ("Tk8vN3qWz5Ls", "3f2b8c1e-9d4a-4b7f-a6c5-0e1d2f3a4b5c")]
    [True, True]
    >>> [looks_generated(text) for text in ("ReadCommittedV2", "etcd-v3.6.17-linux-amd64", "1h30m15s500ms")]
    [False, False, False]
    """
    noise = in_words = 0
    for piece in _PIECE.findall(SYMBOL.sub("0", text)):
        if _NEUTRAL.fullmatch(piece) or _TERMS.fullmatch(piece):
            continue
        segments = _SEGMENT.findall(piece)
        if _ENCODED.fullmatch(piece) or MIN_LENGTH <= len(piece) < MIN_MEAN_SEGMENT * len(segments):
            noise += len(piece)
            continue
        for segment in segments:
            if segment.isdecimal():
                noise += 1
            elif len(segment) > 3 and not _UNSPEAKABLE.search(segment):
                in_words += len(segment)
            else:
                noise += len(segment)
    min_noise = MIN_NOISE if re.search(r"\d", _VERSION.sub("", text)) else MIN_NOISE_WITHOUT_DIGITS
    return len(text) >= MIN_LENGTH and noise >= min_noise and noise > in_words
