package io.queuebox;

import io.opentelemetry.api.trace.Span;
import io.opentelemetry.api.trace.SpanContext;
import io.opentelemetry.api.trace.TraceFlags;
import io.opentelemetry.api.trace.TraceState;
import io.opentelemetry.context.Context;
import java.util.concurrent.Callable;

/** Uses OpenTelemetry if the application has it. */
final class Tracing {
    private static final boolean IS_PRESENT = isPresent();

    private Tracing() {
    }

    static String currentTraceParent() {
        return IS_PRESENT ? Api.currentTraceParent() : null;
    }

    /** Gives queries a parent that is not sampled, so that an instrumented driver records no span for each poll. */
    static <T> T untraced(Callable<T> work) throws Exception {
        return IS_PRESENT ? Api.untraced(work) : work.call();
    }

    private static boolean isPresent() {
        try {
            Class.forName("io.opentelemetry.api.trace.Span");
            return true;
        } catch (ClassNotFoundException absent) {
            return false;
        }
    }

    /** The JVM loads it, and with it OpenTelemetry, only at the first call. */
    private static final class Api {
        static String currentTraceParent() {
            var span = Span.current().getSpanContext();
            return span.isValid() ? String.join("-", "00", span.getTraceId(), span.getSpanId(), span.getTraceFlags().asHex()) : null;
        }

        static <T> T untraced(Callable<T> work) throws Exception {
            var parent = SpanContext.create("1".repeat(32), "1".repeat(16), TraceFlags.getDefault(), TraceState.getDefault());
            return Context.current().with(Span.wrap(parent)).wrap(work).call();
        }
    }
}
