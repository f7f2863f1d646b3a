package io.queuebox.spring;

import io.queuebox.InboxHandler;
import io.queuebox.InboxMessage;
import java.sql.Connection;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.springframework.aop.support.AopUtils;
import org.springframework.beans.factory.annotation.BeanFactoryAnnotationUtils;
import org.springframework.context.ApplicationContext;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.transaction.InvalidIsolationLevelException;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.TransactionManager;
import org.springframework.transaction.annotation.AnnotationTransactionAttributeSource;
import org.springframework.transaction.interceptor.TransactionAspectSupport;
import org.springframework.transaction.interceptor.TransactionAttribute;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.util.ClassUtils;
import org.springframework.util.StringUtils;

/** Reads the level that a handler declares, and notices services that ask for more. Spring lets them join without a word. */
final class IsolationLevels {
    private static final Set<Integer> JOINING = Set.of(TransactionDefinition.PROPAGATION_REQUIRED,
            TransactionDefinition.PROPAGATION_SUPPORTS, TransactionDefinition.PROPAGATION_MANDATORY,
            TransactionDefinition.PROPAGATION_NESTED);

    /** The level in the handler's own {@code @Transactional}, or null. */
    final Integer declared;
    private final ApplicationContext context;
    private final Database database;
    private final String name;
    private final boolean isStrict;
    private final Set<String> reported = ConcurrentHashMap.newKeySet();

    IsolationLevels(ApplicationContext context, Database database, String source, InboxHandler handler, boolean isStrict) {
        this.context = context;
        this.database = database;
        this.isStrict = isStrict;
        name = "queuebox.workers." + source;
        var handle = ClassUtils.getMethod(InboxHandler.class, "handle", InboxMessage.class, Connection.class);
        var own = new AnnotationTransactionAttributeSource().getTransactionAttribute(handle, AopUtils.getTargetClass(handler));
        declared = own != null && own.getIsolationLevel() >= Connection.TRANSACTION_READ_COMMITTED && joins(own)
                ? own.getIsolationLevel() : null;
        context.getBeansOfType(TransactionAspectSupport.class, false, false).values().forEach(this::watch);
    }

    /** Marks the current transaction as the handler's. Spring suspends both values for {@code REQUIRES_NEW}. */
    void enter(Integer level) {
        TransactionSynchronizationManager.setCurrentTransactionName(name);
        TransactionSynchronizationManager.setCurrentTransactionIsolationLevel(level);
    }

    /** The interceptor asks its source at each call of a {@code @Transactional} method. */
    private void watch(TransactionAspectSupport interceptor) {
        var source = interceptor.getTransactionAttributeSource();
        interceptor.setTransactionAttributeSource((method, type) -> {
            var wanted = source.getTransactionAttribute(method, type);
            if (wanted != null && wanted.getIsolationLevel() > Connection.TRANSACTION_READ_COMMITTED
                    && name.equals(TransactionSynchronizationManager.getCurrentTransactionName()) && database.isInTransaction()) {
                check(ClassUtils.getQualifiedMethodName(method, type), wanted);
            }
            return wanted;
        });
    }

    private void check(String service, TransactionAttribute wanted) {
        if (reported.contains(service) || !joins(wanted) || wanted.getIsolationLevel() <= currentLevel()) {
            return;
        }
        String level = wanted.getIsolationLevel() == Connection.TRANSACTION_SERIALIZABLE ? "SERIALIZABLE" : "REPEATABLE_READ";
        String text = "%s asks for %s, but joins a handler's transaction with a lower level: set it in the handler's @Transactional, "
                .formatted(service, level) + "or in " + name + ".isolation";
        if (isStrict) {
            throw new InvalidIsolationLevelException(text);
        } else if (reported.add(service)) {
            System.getLogger("io.queuebox").log(System.Logger.Level.WARNING, text);
        }
    }

    private int currentLevel() {
        Integer level = TransactionSynchronizationManager.getCurrentTransactionIsolationLevel();
        return level != null ? level : new JdbcTemplate(database.dataSource()).execute(Connection::getTransactionIsolation);
    }

    private boolean joins(TransactionAttribute attribute) {
        var manager = StringUtils.hasText(attribute.getQualifier())
                ? BeanFactoryAnnotationUtils.qualifiedBeanOfType(
                        context.getAutowireCapableBeanFactory(), TransactionManager.class, attribute.getQualifier())
                : context.getBeanProvider(TransactionManager.class).getIfUnique(database::manager);
        return manager == database.manager() && JOINING.contains(attribute.getPropagationBehavior());
    }
}
