"""The cases that the Go and JavaScript clients share."""

import json
from pathlib import Path

from openclaw_edge import _param


def test_raw_pairs() -> None:
    for case in json.loads((Path(__file__).parents[2] / "testdata" / "parameters.json").read_text()):
        kind, _, name = case["attribute"].encode().partition(b".")
        text = case["text"].encode()
        got = _param.raw_query(text, name) if kind == b"query" else _param.raw_cookies([text], name)
        assert got == ([case["raw"].encode()] if case["raw"] else []), case
