"""Prints the public names of the installed package, for tests/programs/compatibility/python.txt."""

import importlib.metadata
import inspect
import pkgutil
import typing
from collections.abc import Callable, Iterator

import pdoc

import kunci_client

PACKAGE = kunci_client.__name__
# The special methods behind syntax that a caller writes, such as `with` and `for`.
PROTOCOLS = {
    f"__{name}__"
    for name in (
        *("enter", "exit", "aenter", "aexit", "await", "call"),
        *("iter", "next", "aiter", "anext", "len", "getitem", "contains", "bool", "int", "index"),
    )
}


def parameters(path: str, function: Callable[..., object]) -> Iterator[str]:
    """Yields `path(name=)` for each keyword, and `path(0: name)` for each position."""
    found = inspect.signature(function).parameters.values()
    for position, parameter in enumerate(one for one in found if one.name not in ("self", "cls")):
        match parameter.kind:
            case parameter.POSITIONAL_ONLY:
                yield f"{path}({position})"
            case parameter.POSITIONAL_OR_KEYWORD:
                yield f"{path}({position}: {parameter.name})"
                yield f"{path}({parameter.name}=)"
            case parameter.KEYWORD_ONLY:
                yield f"{path}({parameter.name}=)"
            case parameter.VAR_POSITIONAL:
                yield f"{path}(*)"
            case parameter.VAR_KEYWORD:
                hint = typing.get_type_hints(function).get(parameter.name)
                if typing.get_origin(hint) is typing.Unpack:
                    (options,) = typing.get_args(hint)
                    yield from (f"{path}({key}=)" for key in options.__annotations__)
                else:
                    yield f"{path}(**)"


def of_class(path: str, cls: pdoc.doc.Class) -> Iterator[str]:
    """Yields the public bases of a class, its constructor's parameters and its members."""
    for base in cls.obj.__mro__[1:-1]:
        if not base.__name__.startswith("_") and base.__module__ not in ("abc", "typing"):
            yield f"{path} is {base.__name__}"
    # Unlike `inspect`, pdoc also knows the attributes that a constructor assigns.
    for name, member in cls.members.items():
        if not member.taken_from[0].startswith(PACKAGE):
            continue
        if name == "__init__" and inspect.isfunction(member.obj):
            yield from parameters(path, member.obj)
        elif name in PROTOCOLS:
            yield f"{path}.{name}"
        elif not name.startswith("_"):
            yield from of_member(f"{path}.{name}", member)


def of_member(path: str, member: pdoc.doc.Doc[typing.Any]) -> Iterator[str]:
    """Yields the name of a class, function or variable, and the names within it."""
    yield path
    if isinstance(member, pdoc.doc.Class):
        yield from of_class(path, member)
    elif isinstance(member, pdoc.doc.Function):
        yield from parameters(path, member.obj)
    elif isinstance(member, pdoc.doc.Variable):
        alias = member.default_value
        if typing.get_origin(alias) is typing.Literal:
            yield from (f"{path} = {value!r}" for value in typing.get_args(alias))


def names() -> Iterator[str]:
    """Yields the names of every module without an underscore, and the fixtures for pytest."""
    below = (found.name for found in pkgutil.walk_packages(kunci_client.__path__, f"{PACKAGE}."))
    for module in (PACKAGE, *(name for name in below if "._" not in name)):
        for name, member in pdoc.doc.Module.from_name(module).members.items():
            yield from of_member(f"{module}.{name}", member)
    distribution = importlib.metadata.distribution(PACKAGE)
    for plugin in distribution.entry_points.select(group="pytest11"):
        for name, value in vars(plugin.load()).items():
            if type(value).__name__ == "FixtureFunctionDefinition" and not name.startswith("_"):
                yield f"pytest fixture {value.name}"


if __name__ == "__main__":
    print(*sorted(set(names())), sep="\n")
