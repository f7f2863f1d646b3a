package io.queuebox;

import java.lang.System.Logger.Level;
import java.util.List;
import java.util.Set;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicReference;

/** The loop that claims messages and starts their attempts. */
final class Dispatcher {
    private static final long RECHECK_NANOS = TimeUnit.MILLISECONDS.toNanos(100);

    final AtomicInteger processed = new AtomicInteger();
    final AtomicReference<Throwable> firstFailure = new AtomicReference<>();
    volatile String readError;

    private final InboxTable inbox;
    private final Options options;
    private final InboxHandler handler;
    private final boolean onlyDue;
    private final Threads threads;
    private final Admission admission;
    private final Watch watch;
    private final Set<Attempt> running = ConcurrentHashMap.newKeySet();
    // Other threads send their changes here, so the state stays the same while the loop decides.
    private final BlockingQueue<Runnable> events = new LinkedBlockingQueue<>();
    private volatile boolean isStopped;
    private int failedClaims;

    Dispatcher(InboxTable inbox, InboxHandler handler, boolean onlyDue) {
        this.inbox = inbox;
        this.options = inbox.options;
        this.handler = handler;
        this.onlyDue = onlyDue;
        threads = new Threads(options.source());
        admission = new Admission(inbox);
        watch = new Watch(inbox, running);
    }

    void run() throws InterruptedException {
        try {
            threads.start(watch);
            dispatch();
        } finally {
            var stops = new AttemptException(AttemptException.Kind.STOPPED, "the worker stops", null);
            long graceEnds = System.nanoTime() + options.shutdownGrace().toNanos();
            running.forEach(attempt -> threads.startAt(graceEnds, () -> attempt.cancel(stops)));
            try {
                while (!running.isEmpty()) {
                    events.take().run();
                }
            } finally {
                watch.close(graceEnds);
                threads.close();
            }
        }
    }

    String problem() {
        String error = readError;
        return error != null ? error : watch.stall();
    }

    void stop() {
        isStopped = true;
        events.add(() -> { });
    }

    private void onNotification() {
        if (readError == null && events.isEmpty()) {
            events.add(() -> { });
        }
    }

    private void dispatch() throws InterruptedException {
        boolean needsListener = options.listen() && !onlyDue;
        // After a claim that found nothing, the worker looks for further aggregates only once per poll interval.
        int runningAtEmptyClaim = 0;
        long nextPoll = 0;
        while (!isStopped) {
            long pause = Threads.vary(options.pollInterval().toNanos(), 0.1);
            int before = running.size();
            int limit = admission.limit();
            if (!watch.mayClaim()) {
                pause = Math.min(pause, RECHECK_NANOS);
            } else if (before < limit) {
                var rows = claim(limit - before);
                admission.admit(rows, running, isStopped).forEach(this::start);
                if (onlyDue && (failedClaims > 0 || rows.isEmpty() && before == 0)) {
                    return;
                } else if (failedClaims > 0) {
                    pause = Math.min(pause << Math.min(failedClaims - 1, 5), TimeUnit.SECONDS.toNanos(30));
                } else if (rows.isEmpty()) {
                    runningAtEmptyClaim = before;
                    nextPoll = System.nanoTime() + pause;
                } else if (running.size() < admission.limit()) {
                    pause = running.size() == runningAtEmptyClaim && !running.isEmpty() ? nextPoll - System.nanoTime() : 0;
                }
            }
            if (needsListener && inbox.dialect == Dialect.POSTGRESQL) {
                needsListener = false;
                threads.start(new Listener(options, inbox.failures, this::onNotification));
            }
            pause = Math.min(pause, admission.longestPause());
            for (var event = events.poll(pause, TimeUnit.NANOSECONDS); event != null; event = events.poll()) {
                event.run();
            }
        }
    }

    private List<ClaimedRow> claim(int count) {
        try {
            var rows = inbox.claim(count);
            failedClaims = 0;
            readError = null;
            return rows;
        } catch (Exception error) {
            failedClaims++;
            readError = "cannot read the inbox: " + inbox.failures.describe(error);
            inbox.failures.log(Level.ERROR, "cannot read the inbox", null, error);
            count(error);
            return List.of();
        }
    }

    private void start(ClaimedRow row) {
        var attempt = new Attempt(inbox, threads, row, onlyDue);
        running.add(attempt);
        attempt.ended.thenAccept(failure -> {
            count(failure);
            watch.follow(attempt);
            events.add(() -> running.remove(attempt));
        });
        attempt.start(handler);
    }

    private void count(Throwable failure) {
        if (failure == null) {
            processed.incrementAndGet();
        } else if (onlyDue && !AttemptException.is(failure, AttemptException.Kind.RESTARTED)) {
            firstFailure.compareAndSet(null, failure);
        }
    }
}
