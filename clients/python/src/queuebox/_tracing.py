"""Uses OpenTelemetry if the application has imported it."""

import sys
from contextlib import AbstractContextManager, nullcontext
from typing import Any


def _api() -> Any:
    module = sys.modules.get("opentelemetry.trace")
    # Another thread may be in the middle of the import.
    return module if hasattr(module, "use_span") else None


def current_trace_parent() -> str | None:
    if (trace := _api()) and (span := trace.get_current_span().get_span_context()).is_valid:
        return f"00-{span.trace_id:032x}-{span.span_id:016x}-{span.trace_flags:02x}"
    return None


def untraced() -> AbstractContextManager[object]:
    """Gives queries a parent that is not sampled, so that an instrumented driver records no span for each poll."""
    if not (trace := _api()):
        return nullcontext()
    scope: AbstractContextManager[object] = trace.use_span(trace.NonRecordingSpan(trace.SpanContext(1, 1, False)))
    return scope
