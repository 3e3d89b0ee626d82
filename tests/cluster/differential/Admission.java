import java.util.*;
import org.apache.pulsar.client.admin.PulsarAdminException;
import org.apache.pulsar.client.api.*;
import org.apache.pulsar.common.policies.data.*;

/** Which producers, consumers and admin calls succeed under random limits and auto-creation policies. */
public class Admission extends Scenario {
    private final List<AutoCloseable> open = new ArrayList<>();

    @Override
    void run() throws Exception {
        createNamespace(policies());
        for (int i = 0; i < 40; i++) {
            String step = pick("produce", "produce", "subscribe", "subscribe", "subscribe", "read", "close", "close",
                "close", "unsubscribe", "create", "delete", "add subscription", "delete subscription", "list");
            attempt(step, () -> perform(step));
        }
    }

    private Policies policies() {
        Policies p = new Policies();
        p.max_producers_per_topic = note("max producers", pick(0, 1, 2));
        p.max_consumers_per_topic = note("max consumers", pick(0, 2, 3));
        p.max_consumers_per_subscription = note("max consumers per subscription", pick(0, 1, 2));
        p.max_subscriptions_per_topic = note("max subscriptions", pick(0, 0, 2));
        boolean partitioned = note("partitioned", oneIn(3));
        p.autoTopicCreationOverride = AutoTopicCreationOverride.builder()
            .allowAutoTopicCreation(note("auto topics", !oneIn(4)))
            .topicType(partitioned ? "partitioned" : "non-partitioned")
            .defaultNumPartitions(partitioned ? 1 : null).build();
        p.autoSubscriptionCreationOverride = AutoSubscriptionCreationOverride.builder()
            .allowAutoSubscriptionCreation(note("auto subscriptions", !oneIn(4))).build();
        return p;
    }

    private void perform(String step) throws Exception {
        switch (step) {
            case "produce" -> open.add(client.newProducer().topic(topic).producerName(anyName())
                .accessMode(note("mode", oneIn(3) ? ProducerAccessMode.Exclusive : ProducerAccessMode.Shared))
                .create());
            case "subscribe" -> open.add(consumer(note("type", pick(SubscriptionType.values())))
                .subscriptionName(anyName()).subscribe());
            case "read" -> open.add(client.newReader().topic(topic).subscriptionName(anyName())
                .startMessageId(MessageId.earliest).create());
            case "close", "unsubscribe" -> leave(step.equals("unsubscribe"));
            case "create" -> admin.topics().createNonPartitionedTopic(topic);
            case "delete" -> admin.topics().delete(topic);
            case "add subscription" -> addSubscription();
            case "delete subscription" -> admin.topics().deleteSubscription(topic, anyName());
            default -> note("subscriptions", new TreeSet<>(admin.topics().getSubscriptions(topic)));
        }
    }

    private void addSubscription() throws Exception {
        try {
            admin.topics().createSubscription(topic, anyName(), MessageId.earliest);
        } catch (PulsarAdminException e) {
            note("refused", e.getStatusCode() / 100); // the codes differ on purpose
        }
    }

    private void leave(boolean unsubscribe) throws Exception {
        if (open.isEmpty())
            return;
        AutoCloseable leaving = open.remove((int) note("client", random.nextInt(open.size())));
        try (leaving) {
            if (unsubscribe && leaving instanceof Consumer<?> consumer)
                consumer.unsubscribe();
        }
        // Pulsar removes a reader's subscription in the background.
        if (isPulsar && leaving instanceof Reader<?>)
            await("the removal of the subscription", this::hasNoAbandonedSubscription);
    }

    private boolean hasNoAbandonedSubscription() throws Exception {
        String partition = client.getPartitionsForTopic(topic, false).get().get(0);
        return admin.topics().getStats(partition).getSubscriptions().values().stream()
            .allMatch(each -> each.isDurable() || !each.getConsumers().isEmpty());
    }

    private String anyName() {
        return note("name", pick("a", "b", "c"));
    }
}
