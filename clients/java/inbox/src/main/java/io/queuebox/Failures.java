package io.queuebox;

import java.lang.System.Logger.Level;
import java.lang.reflect.UndeclaredThrowableException;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Objects;
import java.util.function.Function;

/** Describes and logs failures. */
record Failures(String source, Function<Throwable, String> describeError) {
    private static final System.Logger LOG = System.getLogger("io.queuebox");

    static List<Throwable> causes(Throwable error) {
        var all = new ArrayList<Throwable>();
        for (var cause = error; cause != null && !all.contains(cause); cause = cause.getCause()) {
            all.add(cause);
        }
        return all;
    }

    /** Names the innermost line in the handler's package. The error's text could contain secrets. */
    static String typeAndPlace(Throwable error, String handlerPackage) {
        if (error instanceof DeadLetterException && error.getMessage() != null) {
            return error.getMessage();
        }
        var frames = Arrays.stream(error.getStackTrace()).filter(frame -> frame.getLineNumber() > 0).toList();
        var place = frames.stream()
                .filter(frame -> frame.getClassName().startsWith(handlerPackage + ".") || !frame.getClassName().contains("."))
                .findFirst()
                .or(() -> frames.stream().findFirst());
        return error.getClass().getName() + place.map(frame -> " at " + frame).orElse("") + Constraints.describe(error);
    }

    /** Returns one line that every database can store. */
    String describe(Throwable thrown) {
        // Spring and proxies wrap checked exceptions, such as those of a listener.
        var error = causes(thrown).stream().filter(cause -> !(cause instanceof UndeclaredThrowableException)).findFirst().orElse(thrown);
        String text;
        try {
            text = error instanceof AttemptException ? error.getMessage() : describeError.apply(error);
        } catch (RuntimeException broken) {
            LOG.log(Level.ERROR, "describeError failed", broken);
            text = null;
        }
        text = Objects.requireNonNullElse(text, error.getClass().getName());
        return text.substring(0, Math.min(text.length(), 1900)).replaceAll("[\\p{Cc}\\p{Cs}\\p{Zl}\\p{Zp}]", " ");
    }

    void log(Level level, String event, ClaimedRow message, Throwable error) {
        String fields = message == null ? "" : " message=" + message.rowId() + " attempt=" + (message.attempt() + 1);
        String line = event + ": source=" + source + fields + (error == null ? "" : " error=" + describe(error));
        LOG.log(level, line, error);
        // Java's logging removes its handlers as soon as the JVM shuts down, while handlers still have their grace period.
        if (level.getSeverity() >= Level.WARNING.getSeverity() && isShuttingDown()) {
            System.err.println("queuebox: " + line);
        }
    }

    private static boolean isShuttingDown() {
        try {
            Runtime.getRuntime().removeShutdownHook(Thread.currentThread());
            return false;
        } catch (IllegalStateException shuttingDown) {
            return true;
        }
    }
}
