"""Prints the API of the Python package and the options of the LiteLLM callback, for the checkout that the argument names.

The output is a JSON object that maps each name to what programs may assume about it. The source is parsed, not imported, so its
dependencies need not be installed.
"""

import ast
import json
import sys
from pathlib import Path

FUNCTIONS = (ast.FunctionDef, ast.AsyncFunctionDef)
# Only the package creates these, so their constructors may change.
NOT_CONSTRUCTED = {"AsyncDecision", "AsyncReservation", "Decision", "Rejected", "Reservation"}

api = {}


def add(name, *facts):
    api.setdefault(name, []).extend(facts)


def is_public(name):
    return not name.startswith("_") or name.endswith("__")


def bound_names(node):
    """Returns the names that a definition or an assignment binds."""
    if isinstance(node, (ast.ClassDef, *FUNCTIONS)):
        return [node.name]
    targets = [node.target] if isinstance(node, (ast.AnnAssign, ast.AugAssign)) else getattr(node, "targets", [])
    return [target.id for target in targets if isinstance(target, ast.Name)]


def statements(file):
    return ast.parse(file.read_text(encoding="utf-8")).body


def resolve(file, name):
    """Returns the file and the statement that define a name, following relative imports. The statement is None for a foreign name."""
    for node in statements(file):
        if name in bound_names(node):
            return file, node
        if isinstance(node, ast.ImportFrom) and node.level and node.module:
            for alias in node.names:
                if name == (alias.asname or alias.name):
                    module = file.parents[node.level - 1].joinpath(*node.module.split("."))
                    return resolve(module / "__init__.py" if module.is_dir() else module.with_suffix(".py"), alias.name)
    return file, None


def add_function(name, node):
    add(name, "async" if isinstance(node, ast.AsyncFunctionDef) else "not async")
    if node.name.endswith("__") and node.name != "__init__":
        return  # the interpreter or a server passes the arguments
    args = node.args
    positional = [arg for arg in args.posonlyargs + args.args if arg.arg not in ("self", "cls")]
    defaults = [None] * (len(positional) - len(args.defaults)) + args.defaults + args.kw_defaults
    for i, (arg, default) in enumerate(zip(positional + args.kwonlyargs, defaults, strict=True)):
        if not is_public(arg.arg):
            continue
        parameter = f"{name}({arg.arg})"
        if arg in positional:
            add(parameter, f"position {i + 1}")
        if arg not in args.posonlyargs:
            add(parameter, "keyword")
        if isinstance(default, ast.Call) and ast.unparse(default.func).lstrip("_") == "Default":
            default = default.args[0]  # a float that the package can tell from the user's own
        if default:
            add(parameter, f"default {ast.unparse(default)}")
    if args.vararg:
        add(f"{name}(*)")
    if args.kwarg:
        add(f"{name}(**)")


def add_class(name, file, node, constructed):
    for base in node.bases:
        base_name = ast.unparse(base.value if isinstance(base, ast.Subscript) else base)
        base_file, definition = resolve(file, base_name)
        if base_name.endswith(("Error", "Exception")):
            add(name, f"is a {base_name}")
        if isinstance(definition, ast.ClassDef):
            add_class(name, base_file, definition, constructed)
    for member in node.body:
        for attribute in filter(is_public, bound_names(member)):
            if not isinstance(member, FUNCTIONS) or "property" in map(ast.unparse, member.decorator_list):
                add(f"{name}.{attribute}")
            elif attribute != "__init__" or constructed:
                add_function(f"{name}.{attribute}", member)
    for target in ast.walk(node):
        if isinstance(target, ast.Attribute) and isinstance(target.ctx, ast.Store) and ast.unparse(target.value) == "self":
            if is_public(target.attr):
                add(f"{name}.{target.attr}")


def exports(file):
    """Returns the names in a module's __all__, or else the public names that it defines."""
    body = statements(file)
    lists = [ast.literal_eval(node.value) for node in body if "__all__" in bound_names(node)]
    if lists:
        return [name for names in lists for name in names]
    return [name for node in body for name in bound_names(node) if is_public(name)]


def main(root):
    source = root / "node/client/python/src"
    for file in source.rglob("*.py"):
        parts = file.relative_to(source).with_suffix("").parts
        if not all(map(is_public, parts)):
            continue
        module = ".".join(parts).removesuffix(".__init__")
        add(module)
        for export in exports(file):
            name = f"{module}.{export}"
            add(name)
            defined_in, node = resolve(file, export)
            if isinstance(node, ast.ClassDef):
                add_class(name, defined_in, node, export not in NOT_CONSTRUCTED)
            elif isinstance(node, FUNCTIONS):
                add_function(name, node)

    callback = root / "cmd/openclaw-edge/deploy/litellm/openclaw.py"
    if resolve(callback, "limiter")[1]:  # LiteLLM's config names it
        add("openclaw.limiter")
    for member in resolve(callback, "Limiter")[1].body:
        if "__init__" in bound_names(member):
            add_function("openclaw.Limiter.__init__", member)
    json.dump(api, sys.stdout)


main(Path(sys.argv[1]))
