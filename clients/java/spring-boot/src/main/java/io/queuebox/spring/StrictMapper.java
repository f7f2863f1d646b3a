package io.queuebox.spring;

import com.fasterxml.jackson.annotation.JsonIgnore;
import com.fasterxml.jackson.annotation.JsonIgnoreProperties;
import java.io.StringWriter;
import java.lang.reflect.Modifier;
import java.util.Arrays;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.Future;
import java.util.function.Function;
import java.util.stream.Stream;
import java.util.stream.StreamSupport;
import org.springframework.core.ReactiveAdapterRegistry;
import tools.jackson.core.JacksonException;
import tools.jackson.core.JsonGenerator;
import tools.jackson.core.util.JsonGeneratorDelegate;
import tools.jackson.databind.BeanDescription;
import tools.jackson.databind.DatabindException;
import tools.jackson.databind.ObjectMapper;
import tools.jackson.databind.SerializationConfig;
import tools.jackson.databind.SerializationContext;
import tools.jackson.databind.ValueSerializer;
import tools.jackson.databind.introspect.AnnotatedClass;
import tools.jackson.databind.module.SimpleModule;
import tools.jackson.databind.ser.ValueSerializerModifier;
import tools.jackson.databind.ser.bean.BeanSerializerBase;
import tools.jackson.databind.ser.std.ToEmptyObjectSerializer;

/** Writes as the application's mapper of Jackson 3 does, but refuses a value that would be lost. No other class needs Jackson. */
final class StrictMapper implements Function<Object, String> {
    private final ObjectMapper mapper;

    private StrictMapper(ObjectMapper application) {
        var module = new SimpleModule("queuebox").setSerializerModifier(new Losses());
        mapper = application.rebuild().addModule(module).build();
    }

    static Function<Object, String> from(Object mapper) {
        return new StrictMapper((ObjectMapper) mapper);
    }

    @Override
    public String apply(Object payload) {
        var text = new StringWriter();
        try (var generator = new FiniteNumbers(mapper.createGenerator(text))) {
            mapper.writeValue(generator, payload);
        } catch (JacksonException error) {
            throw new IllegalArgumentException("payload: " + error.getMessage(), error);
        }
        return text.toString();
    }

    /** Leaves a type alone that has a serializer of its own. */
    private static final class Losses extends ValueSerializerModifier {
        private static final long serialVersionUID = 1;

        @Override
        public ValueSerializer<?> modifySerializer(SerializationConfig config, BeanDescription.Supplier bean, ValueSerializer<?> usual) {
            Class<?> type = bean.getBeanClass();
            boolean isBean = usual instanceof BeanSerializerBase || usual instanceof ToEmptyObjectSerializer;
            if (isBean && isPending(type)) {
                return new Refusal(type.getName() + " would not be written as its result: wait for that");
            }
            if (isBean && !usual.properties().hasNext() && hasContent(type) && !ignoresOnPurpose(bean.getClassInfo())) {
                return new Refusal(type.getName() + " would be written as {}: give it getters, or pass a record");
            }
            return usual;
        }

        private static boolean isPending(Class<?> type) {
            return Future.class.isAssignableFrom(type) || CompletionStage.class.isAssignableFrom(type)
                    || ReactiveAdapterRegistry.getSharedInstance().getAdapter(type) != null;
        }

        private static boolean ignoresOnPurpose(AnnotatedClass type) {
            return type.hasAnnotation(JsonIgnoreProperties.class) || Stream.of(type.fields(), type.memberMethods())
                    .flatMap(members -> StreamSupport.stream(members.spliterator(), false))
                    .anyMatch(member -> member.hasAnnotation(JsonIgnore.class));
        }

        /** A lambda is hidden, and has content even without fields. */
        private static boolean hasContent(Class<?> type) {
            return type != null && (type.isHidden() || hasContent(type.getSuperclass()) || Arrays.stream(type.getDeclaredFields())
                    .anyMatch(field -> !field.isSynthetic() && (field.getModifiers() & (Modifier.STATIC | Modifier.TRANSIENT)) == 0));
        }
    }

    /** Fails only when it gets a value, since Jackson also makes serializers for properties that are null. */
    private static final class Refusal extends ValueSerializer<Object> {
        private final String reason;

        Refusal(String reason) {
            this.reason = reason;
        }

        @Override
        public void serialize(Object value, JsonGenerator generator, SerializationContext context) {
            throw DatabindException.from(generator, reason);
        }
    }

    /** Jackson would write NaN and infinity as strings. */
    private static final class FiniteNumbers extends JsonGeneratorDelegate {
        FiniteNumbers(JsonGenerator generator) {
            super(generator, false);
        }

        @Override
        public JsonGenerator writeNumber(double value) {
            refuseUnlessFinite(value);
            return super.writeNumber(value);
        }

        @Override
        public JsonGenerator writeNumber(float value) {
            refuseUnlessFinite(value);
            return super.writeNumber(value);
        }

        @Override
        public JsonGenerator writeArray(double[] values, int offset, int length) {
            Arrays.stream(values, offset, offset + length).forEach(this::refuseUnlessFinite);
            return super.writeArray(values, offset, length);
        }

        private void refuseUnlessFinite(double value) {
            if (!Double.isFinite(value)) {
                throw DatabindException.from(this, "JSON cannot hold " + value + ": pass a finite number or null");
            }
        }
    }
}
