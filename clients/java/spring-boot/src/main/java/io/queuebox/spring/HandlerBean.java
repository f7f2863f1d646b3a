package io.queuebox.spring;

import io.queuebox.InboxHandler;
import io.queuebox.InboxMessage;
import java.lang.reflect.Method;
import java.sql.Connection;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import org.springframework.aop.support.AopUtils;
import org.springframework.context.ApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.core.MethodIntrospector;
import org.springframework.core.annotation.AnnotatedElementUtils;

/** A bean that has {@link InboxSource}. */
record HandlerBean(String name, String source) {
    /** Fails for an annotation in a place where it would have no effect. */
    static Set<HandlerBean> findAll(ApplicationContext context) {
        var found = new LinkedHashSet<HandlerBean>();
        for (String name : context.getBeanNamesForAnnotation(InboxSource.class)) {
            found.add(new HandlerBean(name, context.findAnnotationOnBean(name, InboxSource.class).value()));
        }
        for (String name : context.getBeanNamesForType(Object.class, false, false)) {
            var type = context.getType(name, false);
            boolean isHandler = type != null && InboxHandler.class.isAssignableFrom(type);
            // A @Bean method may declare only the interface.
            annotatedMethods(isHandler ? AopUtils.getTargetClass(context.getBean(name)) : type).forEach((method, source) -> {
                if (isHandler && isHandle(method)) {
                    found.add(new HandlerBean(name, source.value()));
                } else if (!AnnotatedElementUtils.hasAnnotation(method, Bean.class)) {
                    throw new IllegalArgumentException("@InboxSource on " + method + ": implement InboxHandler, and annotate that class");
                }
            });
        }
        return found;
    }

    private static boolean isHandle(Method method) {
        return method.getName().equals("handle")
                && List.of(method.getParameterTypes()).equals(List.of(InboxMessage.class, Connection.class));
    }

    private static Map<Method, InboxSource> annotatedMethods(Class<?> type) {
        if (type == null || type.getName().startsWith("org.springframework.")) {
            return Map.of();
        }
        MethodIntrospector.MetadataLookup<InboxSource> find = it -> AnnotatedElementUtils.findMergedAnnotation(it, InboxSource.class);
        try {
            return MethodIntrospector.selectMethods(type, find);
        } catch (IllegalStateException | LinkageError unreadable) {
            // The methods of another library's bean may name classes that the application doesn't have.
            return Map.of();
        }
    }
}
