import java.util.*;
import org.apache.pulsar.client.api.*;

/** An Exclusive or Failover consumer: acknowledgements, redelivery, seeks, unloads and an operator's cursor moves. */
public class Ordered extends Scenario {
    private ConsumerBuilder<byte[]> builder;
    private Consumer<byte[]> consumer;
    private boolean batchIndexAcks, resetIntoBatch;
    private int highestAcked = -1;
    private final List<Message<byte[]>> roundEnds = new ArrayList<>();

    @Override
    void run() throws Exception {
        retainMessages();
        batchIndexAcks = note("batch index acks", oneIn(2));
        builder = consumer(note("type", pick(SubscriptionType.Exclusive, SubscriptionType.Failover)))
            .enableBatchIndexAcknowledgment(batchIndexAcks).receiverQueueSize(note("queue", pick(2, 10, 1000)));
        if (note("inclusive", oneIn(2)))
            builder.startMessageIdInclusive();
        consumer = builder.subscribe();
        for (int round = 0; round < 8; round++) {
            publish(pick(Framing.SINGLE, Framing.BATCHED, Framing.CHUNKED), 1 + random.nextInt(12));
            publish(Framing.SINGLE, 1);
            acknowledge(receiveRound());
            note("backlog", backlog(topic));
            disturb();
        }
    }

    private List<Message<byte[]>> receiveRound() throws Exception {
        List<Message<byte[]>> received = new ArrayList<>();
        Message<byte[]> message;
        do {
            message = receive(consumer);
            note("received", describe(message));
            received.add(message);
        } while (number(message) < ids.size() - 1);
        roundEnds.add(message);
        return received;
    }

    private void acknowledge(List<Message<byte[]>> received) throws Exception {
        if (oneIn(2)) {
            Message<byte[]> upTo = received.get(random.nextInt(received.size()));
            if (batchIndexAcks && number(upTo) < highestAcked) // Pulsar would forget later acks in the same batch
                upTo = received.get(received.size() - 1);
            note("cumulative ack", number(upTo));
            consumer.acknowledgeCumulative(upTo);
            consumer.getLastMessageIds(); // a round trip: inside a batch, the client does not wait for the receipt
            return;
        }
        for (Message<byte[]> message : received) {
            if (oneIn(3))
                continue;
            highestAcked = Math.max(highestAcked, note("ack", number(message)));
            consumer.acknowledge(message);
        }
    }

    private void disturb() throws Exception {
        switch (note("step", pick("none", "redeliver", "unload", "seek", "seek time", "reopen", "reopen"))) {
            case "redeliver" -> consumer.redeliverUnacknowledgedMessages();
            case "unload" -> {
                if (!batchIndexAcks && !resetIntoBatch) // in an unload, Pulsar forgets which part of a batch is done
                    reconnect(this::unload);
            }
            case "seek" -> reconnect(() -> consumer.seek(anyId()));
            case "seek time" -> reconnect(() -> consumer.seek(anyTime()));
            case "reopen" -> {
                consumer.close();
                moveCursor();
                consumer = builder.subscribe();
            }
            default -> { }
        }
    }

    private void moveCursor() throws Exception {
        var topics = admin.topics();
        switch (note("operator", pick("none", "skip", "clear", "reset", "reset time"))) {
            case "skip" -> topics.skipMessages(topic, SUBSCRIPTION, note("entries", 1 + random.nextInt(5)));
            case "clear" -> topics.skipAllMessages(topic, SUBSCRIPTION);
            case "reset" -> {
                MessageId id = anyId(); // for Pulsar, "after the latest" is the earliest
                resetIntoBatch |= ((MessageIdAdv) id).getBatchIndex() >= 0;
                topics.resetCursor(topic, SUBSCRIPTION, id, note("exclusive", id != MessageId.latest && oneIn(2)));
            }
            case "reset time" -> topics.resetCursor(topic, SUBSCRIPTION, anyTime());
            default -> { }
        }
    }

    private void reconnect(Action cause) throws Exception {
        long before = consumer.getLastDisconnectedTimestamp();
        cause.run();
        await("reconnect", () -> consumer.getLastDisconnectedTimestamp() != before && consumer.isConnected());
    }

    private MessageId anyId() {
        if (oneIn(4))
            return note("to", pick(MessageId.earliest, MessageId.latest));
        return ids.get(note("to", random.nextInt(ids.size())));
    }

    private long anyTime() {
        Message<byte[]> message = roundEnds.get(random.nextInt(roundEnds.size()));
        return message.getPublishTime() + note("ms after #" + number(message), random.nextInt(2));
    }
}
