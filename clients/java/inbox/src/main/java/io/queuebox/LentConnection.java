package io.queuebox;

import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.lang.reflect.Proxy;
import java.sql.CallableStatement;
import java.sql.Connection;
import java.sql.DatabaseMetaData;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.Arrays;
import java.util.Set;
import java.util.concurrent.locks.ReadWriteLock;
import java.util.concurrent.locks.ReentrantReadWriteLock;
import java.util.function.Predicate;
import java.util.stream.Stream;

/** The connection as a handler gets it. After the attempt it refuses every call, and so does everything that was made from it. */
final class LentConnection {
    private static final Set<Class<?>> LEAD_TO_CONNECTION =
            Set.of(Statement.class, PreparedStatement.class, CallableStatement.class, ResultSet.class, DatabaseMetaData.class);
    private static final Set<String> ENDINGS = Set.of("commit", "close", "abort");

    // Handlers may cast to an interface of their driver.
    private static final ClassValue<Class<?>[]> INTERFACES = new ClassValue<>() {
        @Override
        protected Class<?>[] computeValue(Class<?> type) {
            return supertypes(type).filter(LentConnection::isOpenInterface).distinct().toArray(Class<?>[]::new);
        }
    };

    final Connection handle;
    private final Connection physical;
    private final Runnable beforeClose;
    private final ReadWriteLock calls = new ReentrantReadWriteLock();
    private volatile Predicate<Thread> mayCall = thread -> true;
    private volatile boolean wasEndedByCall;

    LentConnection(Connection connection, Runnable beforeClose) throws SQLException {
        physical = connection.isWrapperFor(Connection.class) ? connection.unwrap(Connection.class) : connection;
        this.beforeClose = beforeClose;
        handle = (Connection) wrap(connection);
    }

    /** Says whether a closed connection broke in its transaction. One that a handler has returned to its pool stays open underneath. */
    boolean wasLost() throws SQLException {
        // A pool closes a broken connection in another thread, so isClosed() may not know yet.
        return !wasEndedByCall && !physical.isValid(30);
    }

    /** Refuses the calls of other threads. This one may still run a framework's hooks before the commit. */
    synchronized void keepToThisThread() {
        mayCall = mayCall.and(Thread.currentThread()::equals);
    }

    synchronized void revoke() {
        mayCall = thread -> false;
    }

    /** Waits for the calls that have begun, which could otherwise reach the driver after the transaction. */
    void awaitCalls() {
        calls.writeLock().lock();
        calls.writeLock().unlock();
    }

    private Object wrap(Object target) {
        return Proxy.newProxyInstance(target.getClass().getClassLoader(), INTERFACES.get(target.getClass()),
                (proxy, method, arguments) -> switch (method.getName()) {
                    case "equals" -> proxy == arguments[0];
                    case "hashCode" -> System.identityHashCode(proxy);
                    case "toString" -> target.toString();
                    default -> call(target, method, arguments);
                });
    }

    private Object call(Object target, Method method, Object[] arguments) throws Throwable {
        calls.readLock().lock();
        try {
            if (!mayCall.test(Thread.currentThread())) {
                return refuse(method);
            }
            if (target instanceof Connection connection && ENDINGS.contains(method.getName()) && !connection.isClosed()) {
                wasEndedByCall = true;
            }
            if (target instanceof Connection && method.getName().equals("close")) {
                beforeClose.run();
            }
            Object result = method.invoke(target, arguments);
            if (method.getReturnType() == Connection.class) {
                return handle;
            }
            return result != null && LEAD_TO_CONNECTION.contains(method.getReturnType()) ? wrap(result) : result;
        } catch (InvocationTargetException error) {
            throw error.getCause();
        } finally {
            calls.readLock().unlock();
        }
    }

    private static Object refuse(Method method) throws SQLException {
        return switch (method.getName()) {
            case "close" -> null;
            case "isClosed" -> true;
            default -> throw new SQLException(
                    "the transaction has ended with its attempt: finish all work with it before the handler returns", "08003");
        };
    }

    private static Stream<Class<?>> supertypes(Class<?> type) {
        Stream<Class<?>> direct = Stream.concat(Stream.ofNullable(type.getSuperclass()), Arrays.stream(type.getInterfaces()));
        return Stream.concat(Stream.of(type), direct.flatMap(LentConnection::supertypes));
    }

    private static boolean isOpenInterface(Class<?> type) {
        return type.isInterface() && !type.isSealed() && Modifier.isPublic(type.getModifiers())
                && type.getModule().isExported(type.getPackageName());
    }
}
