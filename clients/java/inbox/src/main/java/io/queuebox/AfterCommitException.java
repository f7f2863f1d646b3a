package io.queuebox;

/** A {@link TransactionRunner} throws it when the commit has succeeded and a hook has failed afterwards. The message is processed. */
public final class AfterCommitException extends RuntimeException {
    private static final long serialVersionUID = 1;

    public AfterCommitException(Throwable cause) {
        super("a hook failed after the commit", cause);
    }
}
