"""For programs of 0.3.0, whose functions keep their lock by a greenlet or by nested futures."""

import sys
from collections import deque
from itertools import chain, islice
from typing import Any, TypeAlias

# The result and the error of a future that is done.
Outcome: TypeAlias = tuple[object, BaseException | None]

DEPRECATED = (
    "the function under the lock on %r has returned a greenlet or a collection of futures, which "
    "is deprecated: wait for them in the function"
)

# How many values are read below a result's own members, which bounds the cost of plain data.
_MEMBERS_MAX = 100_000
_COLLECTIONS: tuple[Any, ...] = (list, tuple, set, frozenset, deque, type({}.values()), dict)
# Nothing is imported: a program that has a greenlet has imported its module.
_GREENLETS = {"gevent.greenlet": "Greenlet", "eventlet.greenthread": "GreenThread"}


def search(result: object, futures: tuple[type, ...]) -> list[Any]:
    """Returns the futures and greenlets in a result. It runs no method of the program's classes."""
    green = [getattr(sys.modules.get(module), name, None) for module, name in _GREENLETS.items()]
    kinds, values = (*futures, *filter(None, green)), [result, *_members(result, None)]
    end = len(values) + _MEMBERS_MAX
    for value in islice(values, 1, None):
        values += _members(value, end - len(values))
    # `isinstance` would evaluate a lazy object, such as Django's.
    return [value for value in values if issubclass(type(value), kinds)]


def _members(value: Any, most: int | None) -> list[object]:
    if most == 0 or not issubclass(type(value), _COLLECTIONS):
        return []
    if issubclass(type(value), dict):
        return list(islice(chain(dict.values(value), dict.keys(value)), most))
    base = next(kind for kind in _COLLECTIONS if issubclass(type(value), kind))
    # One call makes the iterator and reads it, so that no other thread changes the size between.
    return list(islice(chain.from_iterable(map(base.__iter__, [value])), most))


def outcome_of_greenlet(greenlet: Any) -> Outcome | None:
    # Eventlet calls the links of a thread before that is `dead`.
    if not getattr(greenlet, "_exit_event", greenlet).ready():
        return None
    try:
        value = greenlet.wait() if hasattr(greenlet, "_exit_event") else greenlet.get()
    except BaseException as error:
        return None, error
    # For gevent, a killed greenlet has succeeded.
    return value, value if type(value) is sys.modules["greenlet"].GreenletExit else None
