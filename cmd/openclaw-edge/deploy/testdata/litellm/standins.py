"""Loads the callback without LiteLLM."""

from __future__ import annotations

import importlib.util
import sys
import types
from pathlib import Path
from typing import Any


class HTTPException(Exception):
    def __init__(self, status_code: int, detail: Any = None, headers: Any = None) -> None:
        self.status_code, self.detail, self.headers = status_code, detail, headers


def load() -> Any:
    """The file, with stand-ins for what it imports. As LiteLLM does it, the module is in no list of modules."""
    for name in ("fastapi", "litellm", "litellm.integrations", "litellm.integrations.custom_logger"):
        sys.modules[name] = types.ModuleType(name)
    sys.modules["fastapi"].HTTPException = HTTPException
    sys.modules["litellm.integrations.custom_logger"].CustomLogger = type("CustomLogger", (), {})
    spec = importlib.util.spec_from_file_location("openclaw", Path(__file__).parents[2] / "litellm/openclaw.py")
    assert spec and spec.loader
    module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    return module
