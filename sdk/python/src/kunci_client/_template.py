"""Fills a decorator's resource name, such as `report/{customer}`, from a call's arguments."""

import inspect
import re
from collections.abc import Callable, Iterable, Iterator
from datetime import date
from enum import Enum
from itertools import islice
from numbers import Number
from pathlib import PurePath
from string import Formatter
from typing import Any
from uuid import UUID

from ._errors import Invalid
from ._names import POOL_MAX

_LITERAL = "write {{ or }} for a literal brace"
# Equal values of these types have the same text in every process. A set's order, for one, differs.
_PLAIN = (str, Number, date, UUID, PurePath, Enum)


class _NameFormatter(Formatter):
    def get_field(self, field_name: str, args: Any, kwargs: Any) -> Any:
        value, parameter = super().get_field(field_name, args, kwargs)
        if value is not None and not isinstance(value, _PLAIN):
            raise Invalid(
                f"{{{field_name}}} is a {type(value).__name__}, whose text may differ between "
                "processes: expected a string, a number, a date, a UUID, a path or an enum, so "
                f"write a field such as {{{field_name}.id}}"
            )
        return value, parameter


class NameTemplate:
    """One name, or several, of a decorated function. The acquire checks the filled names."""

    def __init__(self, names: object, function: Callable[..., object]) -> None:
        if isinstance(names, Iterable) and not isinstance(names, str | bytes):
            names = list(islice(names, POOL_MAX + 1))
        self._names = names
        texts = names if isinstance(names, list) else [names]
        fields = [(text, field) for text in texts for field in _fields_of(text)]
        self._signature = inspect.signature(function) if fields else None
        parameters = self._signature.parameters if self._signature else ()
        for text, field in fields:
            if re.split(r"[.\[]", field)[0] not in parameters:
                raise Invalid(
                    f"the name {text!r} has the field {{{field}}}, which isn't a parameter of the "
                    f"function: use one of ({', '.join(parameters)}), or {_LITERAL}"
                )

    def fill(self, args: tuple[object, ...], kwargs: dict[str, object]) -> Any:
        arguments: dict[str, object] = {}
        if self._signature:
            bound = self._signature.bind(*args, **kwargs)
            bound.apply_defaults()
            arguments = bound.arguments

        def filled(name: object) -> object:
            return _NameFormatter().vformat(name, (), arguments) if isinstance(name, str) else name

        names = self._names
        return list(map(filled, names)) if isinstance(names, list) else filled(names)


def _fields_of(text: object) -> Iterator[str]:
    try:
        parts = list(Formatter().parse(text)) if isinstance(text, str) else []
    except ValueError:
        raise Invalid(f"the name {text!r} has an unmatched brace: {_LITERAL}") from None
    for _, field, specification, _ in parts:
        if field is not None:
            yield field
            yield from _fields_of(specification)
