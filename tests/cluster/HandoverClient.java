import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import org.apache.pulsar.client.api.Message;
import org.apache.pulsar.client.api.MessageId;
import org.apache.pulsar.client.api.PulsarClient;
import org.apache.pulsar.client.api.Schema;
import org.apache.pulsar.client.api.SubscriptionInitialPosition;
import org.apache.pulsar.client.api.SubscriptionType;
import org.apache.pulsar.client.api.schema.SchemaBuilder;
import org.apache.pulsar.common.schema.SchemaType;

/** The Java client for handover.py. Each input line is "URL VERB TOPIC WORD...", and gets one "OK" or "ERROR" line. */
public class HandoverClient {
    public static void main(String[] arguments) throws Exception {
        var input = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = input.readLine()) != null; ) {
            var words = List.of(line.split(" "));
            String verb = words.get(1), topic = words.get(2);
            var rest = words.subList(3, words.size());
            var builder = PulsarClient.builder().serviceUrl(words.get(0)).operationTimeout(90, TimeUnit.SECONDS);
            try (var client = builder.enableTransaction(verb.matches("transact|commit|begin")).build()) {
                List<String> result = switch (verb) {
                    case "send", "batch", "delay" -> send(client, topic, verb, rest);
                    case "consume" -> consume(client, topic, rest.get(0), rest.subList(1, rest.size()));
                    case "compacted" -> readCompacted(client, topic);
                    case "transact", "commit", "begin" -> transact(client, topic, rest.get(0), verb);
                    case "evolve" -> evolve(client, topic, rest);
                    case "decode" -> decode(client, topic);
                    default -> throw new IllegalArgumentException(verb);
                };
                System.out.println("OK: " + String.join(" ", result));
            } catch (Exception e) {
                System.out.println("ERROR: " + e.toString().replace('\n', ' '));
            }
        }
    }

    /** The key of a value is its first character. Returns the message ids. */
    static List<String> send(PulsarClient client, String topic, String verb, List<String> values) throws Exception {
        var producer = client.newProducer().topic(topic).enableBatching(verb.equals("batch"))
                .batchingMaxPublishDelay(1, TimeUnit.HOURS).create();
        var ids = new ArrayList<CompletableFuture<MessageId>>();
        for (String value : values) {
            var message = producer.newMessage().key(value.substring(0, 1)).value(value.getBytes());
            ids.add((verb.equals("delay") ? message.deliverAfter(1, TimeUnit.DAYS) : message).sendAsync());
        }
        producer.flush();
        return ids.stream().map(id -> id.join().toString()).toList();
    }

    /** Returns what the subscription delivers up to the value `last`, and acknowledges the values in `acks`. */
    static List<String> consume(PulsarClient client, String topic, String last, List<String> acks) throws Exception {
        var consumer = client.newConsumer().topic(topic).subscriptionName("s").subscriptionType(SubscriptionType.Shared)
                .subscriptionInitialPosition(SubscriptionInitialPosition.Earliest)
                .enableBatchIndexAcknowledgment(true).isAckReceiptEnabled(true).subscribe();
        var values = new ArrayList<String>();
        while (!values.contains(last)) {
            Message<byte[]> message = consumer.receive(60, TimeUnit.SECONDS);
            if (message == null) {
                throw new IllegalStateException("nothing came after " + values);
            }
            String value = new String(message.getValue());
            values.add(value);
            if (acks.contains(value)) {
                consumer.acknowledge(message);
            }
        }
        consumer.close();
        return values;
    }

    static List<String> readCompacted(PulsarClient client, String topic) throws Exception {
        var reader = client.newReader().topic(topic).readCompacted(true).startMessageId(MessageId.earliest).create();
        var values = new ArrayList<String>();
        while (reader.hasMessageAvailable()) {
            values.add(new String(reader.readNext(60, TimeUnit.SECONDS).getValue()));
        }
        return values;
    }

    /** For each name, sends a record whose Avro schema has one field of that name, set to the name in capitals. */
    static List<String> evolve(PulsarClient client, String topic, List<String> names) throws Exception {
        for (String name : names) {
            var definition = SchemaBuilder.record("Order");
            definition.field(name).type(SchemaType.STRING).defaultValue("");
            var schema = Schema.generic(definition.build(SchemaType.AVRO));
            try (var producer = client.newProducer(schema).topic(topic).create()) {
                producer.send(schema.newRecordBuilder().set(name, name.toUpperCase()).build());
            }
        }
        return List.of();
    }

    /** Returns VERSION:FIELD=VALUE for each message, decoded with the schema that the broker has for its version. */
    static List<String> decode(PulsarClient client, String topic) throws Exception {
        var reader = client.newReader(Schema.AUTO_CONSUME()).topic(topic).startMessageId(MessageId.earliest).create();
        var values = new ArrayList<String>();
        while (reader.hasMessageAvailable()) {
            var message = reader.readNext(60, TimeUnit.SECONDS);
            String name = message.getValue().getFields().get(0).getName();
            values.add(message.getSchemaVersion()[7] + ":" + name + "=" + message.getValue().getField(name));
        }
        return values;
    }

    /**
     * Acknowledges a message of `source` and publishes the verb to `topic` in one transaction. "transact" aborts it,
     * and "begin" leaves it open.
     */
    static List<String> transact(PulsarClient client, String topic, String source, String verb) throws Exception {
        var consumer = client.newConsumer().topic(source).subscriptionName("s").subscribe();
        var producer = client.newProducer().topic(topic).create();
        var transaction = client.newTransaction().withTransactionTimeout(1, TimeUnit.HOURS).build().get();
        consumer.acknowledgeAsync(consumer.receive(60, TimeUnit.SECONDS).getMessageId(), transaction).get();
        producer.newMessage(transaction).key(verb.substring(0, 1)).value(verb.getBytes()).send();
        if (!verb.equals("begin")) {
            (verb.equals("commit") ? transaction.commit() : transaction.abort()).get();
        }
        return List.of();
    }
}
