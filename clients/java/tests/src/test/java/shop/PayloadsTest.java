package shop;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.fasterxml.jackson.annotation.JsonIgnore;
import com.fasterxml.jackson.annotation.JsonInclude;
import com.fasterxml.jackson.annotation.JsonRawValue;
import com.fasterxml.jackson.annotation.JsonTypeInfo;
import io.queuebox.spring.AutoConfigureQueueBox;
import io.queuebox.spring.OutboxTemplate;
import java.math.BigDecimal;
import java.time.Instant;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.function.Supplier;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.data.jpa.test.autoconfigure.DataJpaTest;
import org.springframework.context.annotation.Configuration;
import tools.jackson.databind.ObjectMapper;

/** What an application passes is written as its mapper writes it, or refused. */
@DataJpaTest(properties = "spring.jackson.property-naming-strategy=SNAKE_CASE")
@AutoConfigureQueueBox
class PayloadsTest {
    @Configuration
    @EnableAutoConfiguration
    static class Shop {
    }

    static final class WithoutGetters {
        private final long order = 7;
    }

    record Ping() {
    }

    record Ignored(@JsonIgnore String password) {
    }

    @JsonInclude(JsonInclude.Include.NON_NULL)
    record Sparse(WithoutGetters order) {
    }

    @JsonTypeInfo(use = JsonTypeInfo.Id.SIMPLE_NAME)
    record Paid(double amountReceived, @JsonRawValue String raw, Instant at) {
    }

    @Test
    void valueThatWouldBeLostIsRefused(@Autowired OutboxTemplate outbox) {
        Supplier<Long> later = () -> 7L;
        Map<Object, String> refused = Map.of(new WithoutGetters(), "would be written as {}", later, "would be written as {}",
                CompletableFuture.completedFuture(7), "wait for that", Double.NaN, "cannot hold NaN",
                Float.POSITIVE_INFINITY, "cannot hold Infinity", new double[] {Double.NaN}, "cannot hold NaN");
        refused.forEach((value, reason) -> {
            for (Object payload : List.of(value, Map.of("order", value))) {
                var error = assertThrows(IllegalArgumentException.class, () -> outbox.message("t", payload), reason);
                assertTrue(error.getMessage().startsWith("payload: ") && error.getMessage().contains(reason), error.getMessage());
            }
        });
    }

    @Test
    void ordinaryValuesAreWrittenAsTheMapperWritesThem(@Autowired OutboxTemplate outbox, @Autowired ObjectMapper json) {
        var payload = List.of(new Ping(), new Ignored("x"), new Sparse(null), new Paid(19.9, "{\"n\": 1}", Instant.EPOCH), Map.of(),
                Optional.empty(), new UUID(0, 7), new BigDecimal("19.90"), new double[] {1.5}, new byte[] {1}, "Zoë 🐘",
                json.readTree("{\"id\": 820982911946154508, \"price\": 19.899999999999999}"));
        assertEquals(json.writeValueAsString(payload), outbox.message("t", payload).payload());
    }
}
