"""python_diff.py OLD_SRC NEW_SRC: prints each change to the package `parley` that can break a caller."""

import ast
import importlib
import inspect
import sys
from inspect import Parameter

PACKAGE = "parley"
POSITIONAL = (Parameter.POSITIONAL_ONLY, Parameter.POSITIONAL_OR_KEYWORD)
VARIADIC = (Parameter.VAR_POSITIONAL, Parameter.VAR_KEYWORD)


def is_own(value):
    return (getattr(value, "__module__", None) or "").split(".")[0] == PACKAGE


def is_public(name, value):
    return not name.startswith("_") or (name.endswith("__") and inspect.isfunction(value))


def instance_attributes(cls):
    yield from inspect.get_annotations(cls)
    for node in ast.walk(ast.parse(inspect.getsource(cls))):
        is_assignment = isinstance(node, ast.Attribute) and isinstance(node.ctx, ast.Store)
        if is_assignment and ast.unparse(node.value) == "self":
            yield node.attr


def members(owner):
    if inspect.isclass(owner):
        found = {}
        for base in filter(is_own, reversed(owner.__mro__)):
            found |= dict.fromkeys(instance_attributes(base))
            found |= {name: getattr(owner, name) for name in vars(base)}
        return found
    if not inspect.ismodule(owner):
        return {}
    if hasattr(owner, "__all__"):
        return {name: getattr(owner, name) for name in owner.__all__}
    imports = [
        n for n in ast.parse(inspect.getsource(owner)).body if isinstance(n, ast.Import | ast.ImportFrom)
    ]
    imported = {alias.asname or alias.name for node in imports for alias in node.names}
    return {name: value for name, value in vars(owner).items() if name not in imported}


def walk(path, owner):
    for name, value in members(owner).items():
        if is_public(name, value):
            yield f"{path}.{name}", value
            yield from walk(f"{path}.{name}", value)


def load(directory):
    """Returns the public objects of the package in this directory, by their qualified names."""
    for name in [name for name in sys.modules if name.split(".")[0] == PACKAGE]:
        del sys.modules[name]
    sys.path.insert(0, directory)
    interface = dict(walk(PACKAGE, importlib.import_module(PACKAGE)))
    sys.path.remove(directory)
    return interface


def kind(value):
    for name, test in (
        ("class", inspect.isclass),
        ("coroutine function", inspect.iscoroutinefunction),
        ("function", inspect.isroutine),
    ):
        if test(value):
            return name
    return "value"


def parameter_changes(old, new):
    for index, (name, before) in enumerate(old.items()):
        after = new.get(name)
        if after is None:
            yield f"lost the parameter {name}"
        elif after.kind not in (before.kind, Parameter.POSITIONAL_OR_KEYWORD) or (
            before.kind in VARIADIC and after.kind not in VARIADIC
        ):
            yield f"takes {name} as {after.kind.description}"
        elif before.kind in POSITIONAL and list(new).index(name) != index:
            yield f"takes {name} at another position"
        elif before.default is not Parameter.empty and repr(before.default) != repr(after.default):
            yield f"changed the default of {name}"
    for name, after in new.items():
        if name not in old and after.default is Parameter.empty and after.kind not in VARIADIC:
            yield f"requires the new parameter {name}"


def changes(old, new):
    if kind(old) != kind(new):
        yield f"is no longer a {kind(old)}"
    elif inspect.isclass(old):
        bases = {base.__name__ for base in new.__mro__}
        yield from (f"lost the base class {b.__name__}" for b in old.__mro__[1:] if b.__name__ not in bases)
    elif inspect.isroutine(old):
        yield from parameter_changes(inspect.signature(old).parameters, inspect.signature(new).parameters)


def main():
    old = load(sys.argv[1])
    new = load(sys.argv[2])
    for name, value in old.items():
        for change in changes(value, new[name]) if name in new else ["has been removed"]:
            print(name, change)


if __name__ == "__main__":
    main()
