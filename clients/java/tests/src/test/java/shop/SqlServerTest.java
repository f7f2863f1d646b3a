package shop;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.queuebox.InboxWorker;
import io.queuebox.Outbox;
import io.queuebox.OutboxMessage;
import java.lang.reflect.Proxy;
import java.sql.Connection;
import java.sql.PreparedStatement;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.atomic.AtomicBoolean;
import javax.sql.DataSource;
import org.junit.jupiter.api.Test;

/** No SQL Server runs in the tests. This checks only what the library sends, with a driver that has one message. */
class SqlServerTest {
    private final List<String> sent = new CopyOnWriteArrayList<>();
    private final List<String> settings = new CopyOnWriteArrayList<>();
    private final AtomicBoolean hasMessage = new AtomicBoolean(true);
    private volatile boolean autoCommit = true;

    @Test
    void claimIsOneCommandOutsideOfATransactionAndTheServerCountsChangedRows() throws Exception {
        var worker = InboxWorker.builder(fake(DataSource.class, ""), "orders").schema("box")
                .build((message, tx) -> new Outbox("box").publish(tx, OutboxMessage.json("paid", "1").withKey("k")));
        assertEquals(1, worker.handleDue());
        String mark = "inside .*CURRENT_TRANSACTION_ID.*";
        var expected = List.of("outside .*BEGIN TRANSACTION.*\\[box].inbox.*COMMIT TRANSACTION.*", mark,
                "inside INSERT INTO \\[box].outbox .*\\[key].*", mark, "inside .*N'processed'.*SELECT @@ROWCOUNT", "inside commit");
        for (int index = 0; index < expected.size(); index++) {
            assertTrue(sent.get(index).matches("(?s)" + expected.get(index)), sent.get(index));
        }
    }

    @Test
    void isolationLevelDoesNotStayInTheSession() throws Exception {
        InboxWorker.builder(fake(DataSource.class, ""), "orders").isolation(Connection.TRANSACTION_SERIALIZABLE)
                .build((message, tx) -> { }).handleDue();
        assertEquals(List.of("SET TRANSACTION ISOLATION LEVEL SERIALIZABLE", "SET TRANSACTION ISOLATION LEVEL READ COMMITTED"), settings);
    }

    private <T> T fake(Class<T> type, String sql) {
        return type.cast(Proxy.newProxyInstance(getClass().getClassLoader(), new Class<?>[] {type}, (self, method, arguments) ->
                switch (method.getName()) {
                    case "getDatabaseProductName" -> "Microsoft SQL Server";
                    case "getConnection", "getMetaData", "createStatement", "executeQuery", "getResultSet" ->
                        fake(method.getReturnType(), sql);
                    case "prepareStatement", "commit" -> {
                        String text = arguments == null ? "commit" : (String) arguments[0];
                        sent.add((autoCommit ? "outside " : "inside ") + text);
                        yield fake(PreparedStatement.class, text);
                    }
                    case "setAutoCommit" -> autoCommit = (Boolean) arguments[0];
                    case "getAutoCommit" -> autoCommit;
                    case "next" -> !sql.contains("BEGIN TRANSACTION") || hasMessage.getAndSet(false);
                    case "execute" -> arguments == null || settings.add((String) arguments[0]);
                    case "isClosed", "isWrapperFor", "getMoreResults" -> false;
                    case "getString" -> "1";
                    case "getInt" -> sql.endsWith("@@ROWCOUNT") ? 1 : 0;
                    case "getNetworkTimeout", "executeUpdate" -> 0;
                    default -> null;
                }));
    }
}
