"""Each message goes to one worker. So a second handler of a source would swallow messages of the first."""

import inspect
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from typing import NamedTuple

from ._options import Options


class _Running(NamedTuple):
    inbox: tuple[object, str | None, str]
    code: object


_running: list[_Running] = []
_lock = threading.Lock()


@contextmanager
def without_rival(origin: object, options: Options, handler: Callable[..., object]) -> Iterator[None]:
    """Fails if a worker with another handler takes the same messages through the same pool."""
    own = _Running((origin, options.schema, options.source), _code_of(handler))
    with _lock:
        if any(other.inbox == own.inbox and other.code is not own.code for other in _running):
            raise RuntimeError(
                f"source {options.source} has two handlers, and each message would reach only one:"
                " run one that looks at event_type"
            )
        _running.append(own)
    try:
        yield
    finally:
        with _lock:
            _running.remove(own)


def _code_of(handler: Callable[..., object]) -> object:
    """Returns what all closures of one function share."""
    function = inspect.unwrap(handler)
    return _code_of(function.func) if isinstance(function, partial) else getattr(function, "__code__", type(function))
