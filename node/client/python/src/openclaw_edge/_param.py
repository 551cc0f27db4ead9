"""The pairs of a query or a Cookie header that an application may read as a parameter. Follows node/internal/request/param in Go."""

import re
from collections.abc import Iterable
from urllib.parse import unquote_to_bytes

MAX_RAW = 1024  # bytes of the undecoded pairs of one parameter
MAX_PAIRS = 1000  # of a query; some servers ignore further ones

_PADDING = bytes([*range(0x21), *range(0x7F, 0x100), *b"[]#"])
_UNDERSCORES = bytes.maketrans(b" .[", b"___")


def raw_query(query: bytes, name: bytes) -> list[bytes]:
    """Returns a query with only the pairs that may set the parameter, or nothing if they are spelled plainly."""
    pairs = [pair for pair in query.split(b"&") if _may_set(pair, name, b"[;#]")]
    if pairs and (b"#" in query or query.count(b"&") >= MAX_PAIRS):
        pairs.insert(0, b"#")
    return _join(pairs, b"&", name)


def raw_cookies(headers: Iterable[bytes], name: bytes) -> list[bytes]:
    """Is raw_query for Cookie headers."""
    pairs = (pair.strip(b" \t") for pair in b";".join(headers).split(b";"))
    return _join([pair for pair in pairs if _may_set(pair, name, b"[, \t]")], b";", name)


def _may_set(pair: bytes, name: bytes, separators: bytes) -> bool:
    later = [piece for piece in re.split(separators, pair)[1:] if b"=" in piece]
    return any(_is_alias(piece.partition(b"=")[0], name) for piece in [pair, *later])


def _is_alias(key: bytes, name: bytes) -> bool:
    """Reports whether some framework reads an undecoded key, such as Q or q[], as the name."""
    stem = name.removesuffix(b"[]")
    text = unquote_to_bytes(key.replace(b"+", b" ")).lstrip(_PADDING)
    head, rest = text[: len(stem)], text[len(stem) :]
    return head.lower().translate(_UNDERSCORES) == stem.lower().translate(_UNDERSCORES) and rest[:1] in _PADDING


def _join(pairs: list[bytes], separator: bytes, name: bytes) -> list[bytes]:
    plain = all(re.fullmatch(re.escape(name) + rb"=[\w.~-]+", pair) for pair in pairs)
    return [] if plain else [separator.join(pairs)[:MAX_RAW]]
