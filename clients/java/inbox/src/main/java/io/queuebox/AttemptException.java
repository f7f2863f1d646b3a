package io.queuebox;

/** A failure in the worker's own words, which contain no secrets. */
final class AttemptException extends RuntimeException {
    private static final long serialVersionUID = 1;

    enum Kind { LOST, NOT_RENEWED, STOPPED, TIMED_OUT, ENDED, RESTARTED, NOT_COMMITTED }

    final Kind kind;

    AttemptException(Kind kind, String text, Throwable cause) {
        super(text, cause);
        this.kind = kind;
    }

    static boolean is(Throwable error, Kind kind) {
        return error instanceof AttemptException own && own.kind == kind;
    }
}
