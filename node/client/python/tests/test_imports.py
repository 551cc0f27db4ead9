"""Checks the structure of the package, without importing it."""

import ast
import graphlib
from collections.abc import Iterator
from importlib.util import resolve_name
from pathlib import Path

PACKAGE = "openclaw_edge"
SOURCES = {f"{PACKAGE}.{path.stem}".removesuffix(".__init__"): path for path in (Path(__file__).parents[1] / "src" / PACKAGE).glob("*.py")}


def imported_modules(path: Path) -> Iterator[str]:
    """Yields every module that a file imports, also inside functions and under TYPE_CHECKING."""
    for node in ast.walk(ast.parse(path.read_bytes())):
        if isinstance(node, ast.Import):
            yield from (alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            module = resolve_name("." * node.level + (node.module or ""), PACKAGE)
            for alias in node.names:
                submodule = f"{module}.{alias.name}"
                yield submodule if submodule in SOURCES else module


def test_modules_have_no_import_cycle():
    graph = {name: set(imported_modules(path)) & SOURCES.keys() for name, path in SOURCES.items()}
    assert graph[PACKAGE], "found no imports"
    graphlib.TopologicalSorter(graph).prepare()  # raises CycleError, which lists the modules of the cycle
