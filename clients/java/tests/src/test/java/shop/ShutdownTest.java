package shop;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.queuebox.InboxWorker;
import java.util.logging.Logger;
import org.junit.jupiter.api.Test;

class ShutdownTest {
    /** A program whose handler fails after Java's logging has shut down. */
    public static void main(String[] arguments) throws Exception {
        var pool = Databases.create("postgresql", null);
        Databases.receive(pool, "1", "1");
        var root = Logger.getLogger("");
        root.info("started");
        var worker = InboxWorker.builder(pool, "orders").build((message, tx) -> {
            new Thread(() -> System.exit(0)).start();
            Databases.eventually(() -> root.getHandlers().length == 0);
            throw new IllegalStateException();
        });
        Runtime.getRuntime().addShutdownHook(new Thread(worker::close));
        worker.start();
        Thread.currentThread().join();
    }

    @Test
    void failureDuringTheShutdownOfTheJvmIsReported() throws Exception {
        var command = new ProcessBuilder("java", "-cp", System.getProperty("java.class.path"), ShutdownTest.class.getName());
        String output = new String(command.redirectErrorStream(true).start().getInputStream().readAllBytes(), UTF_8);
        assertTrue(output.contains("queuebox: message failed"), output);
    }
}
