// Schemas.java - typed Java clients. Runs the named scenarios and prints "ok NAME" for each that passes.
//   java -cp 'lib/*' src/Schemas.java pulsar://127.0.0.1:6650 NAME...
import java.lang.reflect.InvocationTargetException;
import java.nio.ByteBuffer;
import java.util.*;
import java.util.concurrent.*;
import org.apache.pulsar.client.api.*;
import org.apache.pulsar.client.api.schema.GenericRecord;
import org.apache.pulsar.common.schema.*;

public class Schemas {
    public static class Order {
        public String item = "tea";
    }

    // The new field sorts first, so a reader without the writer's schema would decode the wrong value.
    public static class V2 {
        public static class Order {
            public String buyer = "ann";
            public String item = "milk";
        }
    }

    public static class Broken {
        public static class Order {
            public int item;
        }
    }

    static PulsarClient client;

    static void same(Object actual, Object expected) {
        if (!Objects.equals(actual, expected))
            throw new AssertionError("got " + actual + ", expected " + expected);
    }

    static void refused(Callable<?> call) throws Exception {
        try {
            throw new AssertionError("accepted: " + call.call());
        } catch (PulsarClientException.IncompatibleSchemaException expected) {
        }
    }

    static <T> ConsumerBuilder<T> consumer(String topic, Schema<T> schema) {
        return client.newConsumer(schema).topic(topic).subscriptionName(UUID.randomUUID().toString())
            .subscriptionType(SubscriptionType.Shared).negativeAckRedeliveryDelay(100, TimeUnit.MILLISECONDS)
            .subscriptionInitialPosition(SubscriptionInitialPosition.Earliest);
    }

    static <T> MessageId send(String topic, Schema<T> schema, T value) throws Exception {
        try (Producer<T> producer = client.newProducer(schema).topic(topic).create()) {
            return producer.send(value);
        }
    }

    static <T> Message<T> next(Consumer<T> consumer) throws Exception {
        return Objects.requireNonNull(consumer.receive(30, TimeUnit.SECONDS), "no message on " + consumer.getTopic());
    }

    static <T> T first(String topic, Schema<T> schema) throws Exception {
        return next(consumer(topic, schema).subscribe()).getValue();
    }

    public static void evolution() throws Exception {
        Consumer<Order> old = consumer("evolution", Schema.AVRO(Order.class)).subscribe();
        send("evolution", Schema.AVRO(Order.class), new Order());
        send("evolution", Schema.AVRO(V2.Order.class), new V2.Order());
        refused(() -> send("evolution", Schema.AVRO(Broken.Order.class), new Broken.Order()));
        refused(() -> first("evolution", Schema.AVRO(Broken.Order.class)));
        same(next(old).getValue().item, "tea");
        Message<Order> second = next(old);
        same(second.getValue().item, "milk");
        same(ByteBuffer.wrap(second.getSchemaVersion()).getLong(), 1L);
        same(first("evolution", Schema.AVRO(V2.Order.class)).item, "tea");
    }

    public static void automatic() throws Exception {
        Consumer<GenericRecord> generic = consumer("automatic", Schema.AUTO_CONSUME()).subscribe();
        send("automatic", Schema.JSON(Order.class), new Order());
        send("automatic", Schema.AUTO_PRODUCE_BYTES(), "{\"item\":\"jam\"}".getBytes());
        same(next(generic).getValue().getField("item"), "tea");
        same(next(generic).getValue().getField("item"), "jam");
    }

    public static void schemaPerMessage() throws Exception {
        Producer<byte[]> producer = client.newProducer().topic("per-message").create();
        producer.newMessage(Schema.STRING).value("text").send();
        refused(() -> producer.newMessage(Schema.INT32).value(1).send());
        same(first("per-message", Schema.AUTO_CONSUME()).getNativeObject(), "text");
    }

    public static void keyValue() throws Exception {
        var separated = KeyValueEncodingType.SEPARATED;
        var older = Schema.KeyValue(Schema.INT32, Schema.AVRO(Order.class), separated);
        var newer = Schema.KeyValue(Schema.INT32, Schema.AVRO(V2.Order.class), separated);
        send("pairs", newer, new KeyValue<>(7, new V2.Order()));
        same(first("pairs", older).getValue().item, "milk");
        same(((KeyValue<?, ?>) first("pairs", Schema.AUTO_CONSUME()).getNativeObject()).getKey(), 7);
        refused(() -> first("pairs", Schema.KeyValue(Schema.INT32, Schema.AVRO(Broken.Order.class), separated)));
    }

    // Rejects the topic's first message until it is in the dead-letter topic, and returns it from there.
    static <T> T reject(String topic, Schema<T> schema, boolean retry) throws Exception {
        String dead = "persistent://public/default/" + topic + "-dead-" + retry;
        var policy = DeadLetterPolicy.builder().maxRedeliverCount(1).deadLetterTopic(dead).build();
        Consumer<T> letters = consumer(dead, schema).subscribe();
        Consumer<T> consumer = consumer(topic, schema).enableRetry(retry).deadLetterPolicy(policy).subscribe();
        for (int i = 0; i < 2; i++) {
            if (retry)
                consumer.reconsumeLaterAsync(next(consumer), 1, TimeUnit.MILLISECONDS).get(30, TimeUnit.SECONDS);
            else
                consumer.negativeAcknowledge(next(consumer));
        }
        return next(letters).getValue();
    }

    static void sendEachType(String prefix) throws Exception {
        Order order = new Order();
        order.item = "rice";
        for (String type : List.of("string", "json", "avro"))
            consumer(prefix + type, Schema.BYTES).subscribe().close();
        send(prefix + "string", Schema.STRING, "text");
        send(prefix + "json", Schema.JSON(Order.class), order);
        send(prefix + "avro", Schema.AVRO(Order.class), order);
    }

    static void rejectEachType(String prefix, boolean retry) throws Exception {
        same(reject(prefix + "string", Schema.STRING, retry), "text");
        same(reject(prefix + "json", Schema.JSON(Order.class), retry).item, "rice");
        same(reject(prefix + "avro", Schema.AVRO(Order.class), retry).item, "rice");
    }

    public static void deadLetters() throws Exception {
        sendEachType("nack-");
        rejectEachType("nack-", false);
    }

    public static void retries() throws Exception {
        sendEachType("retry-");
        rejectEachType("retry-", true);
    }

    // Runs against the old release.
    static void beforeUpgrade() throws Exception {
        sendEachType("old-");
    }

    static void afterUpgrade() throws Exception {
        rejectEachType("old-", false);
        send("old-avro", Schema.AVRO(V2.Order.class), new V2.Order());
        Consumer<Order> consumer = consumer("old-avro", Schema.AVRO(Order.class)).subscribe();
        same(next(consumer).getValue().item, "rice");
        same(next(consumer).getValue().item, "milk");
        same(first("__change_events", Schema.AUTO_CONSUME()).getField("eventType").toString(), "TOPIC_POLICY");
    }

    public static void main(String[] args) throws Exception {
        client = PulsarClient.builder().serviceUrl(args[0]).build();
        for (String name : Arrays.copyOfRange(args, 1, args.length)) {
            try {
                Schemas.class.getDeclaredMethod(name).invoke(null);
                System.out.println("ok " + name);
            } catch (InvocationTargetException e) {
                e.getCause().printStackTrace(System.out);
            }
        }
        System.exit(0);
    }
}
