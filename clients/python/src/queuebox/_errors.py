"""Why attempts fail, and what is stored about it."""

import logging
import re
import traceback
from collections.abc import Callable, Iterator
from typing import NoReturn

from ._constraints import database_details

log = logging.getLogger("queuebox")


class DeadLetterError(Exception):
    """Raise it in a handler to give up on the message at once. Its text is stored, so keep secrets out of it."""


class AttemptError(Exception):
    """A failure in the worker's own words, which contain no secrets."""


class LostError(AttemptError):
    """The message is not this worker's any more."""


class StoppedError(AttemptError):
    """The grace period of a stop is over."""


class RestartError(AttemptError):
    """The worker's own statement was in the handler's way, or has met a conflict. That counts as no attempt."""


def refuse_late_call(*_: object, **__: object) -> NoReturn:
    raise AttemptError("tx: the attempt has ended: wait for everything that uses it before your handler returns")


def causes(error: BaseException | None) -> Iterator[BaseException]:
    """Yields the error and all that led to it, also those that `raise … from None` hides."""
    pending, seen = [error], set()
    while pending:
        if (cause := pending.pop()) is not None and id(cause) not in seen:
            seen.add(id(cause))
            pending += [cause.__context__, cause.__cause__]
            yield cause


def type_and_place(error: BaseException) -> str:
    """Names the innermost line in the handler's package. The error's text could contain secrets."""
    if isinstance(error, DeadLetterError) and str(error):
        return str(error)
    places = [
        (str(frame.f_globals.get("__name__")), frame.f_code.co_name, line)
        for frame, line in traceback.walk_tb(error.__traceback__)
    ]
    packages = [module.partition(".")[0] for module, _, _ in places]
    own = next((name for name in packages if name not in ("queuebox", "contextlib", "asgiref", "concurrent")), None)
    found = [place for place, package in zip(places, packages, strict=True) if package == own]
    text = type(error).__qualname__ + (" at {}.{}:{}".format(*found[-1]) if found else "")
    # An ORM's wrapper may repeat the code without the constraint.
    details = [detail for cause in causes(error) if (detail := database_details(cause))]
    return f"{text} ({max(details, key=len)})" if details else text


def describe(error: BaseException, describe_error: Callable[[BaseException], str] | None) -> str:
    """Returns one line that every database can store."""
    try:
        text = str(error if isinstance(error, AttemptError) else (describe_error or type_and_place)(error))
    except Exception:
        log.exception("describe_error failed")
        text = type(error).__qualname__
    return re.sub(r"[\x00-\x1f\x7f-\x9f\u2028\u2029\ud800-\udfff]", " ", text[:1900])
