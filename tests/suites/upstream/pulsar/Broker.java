package shim;

import java.util.*;
import java.util.concurrent.CompletableFuture;
import org.apache.pulsar.broker.service.*;
import org.apache.pulsar.broker.service.persistent.*;
import org.apache.pulsar.client.admin.*;
import org.apache.pulsar.common.naming.*;
import org.apache.pulsar.common.policies.data.*;

/** Stands in for BrokerService, and for its topics, subscriptions and consumers. Each call asks the REST API. */
public record Broker(PulsarAdmin admin) {
    public boolean isSystemTopic(String name) { return SystemTopicNames.isSystemTopic(TopicName.get(name)); }

    /** Empty unless the topic is loaded. */
    public Object getTopicReference(String name) throws Exception {
        Object topic = topic(name);
        boolean loaded = admin.brokerStats().getTopics().contains('"' + Clients.renamed(name) + '"');
        return loaded ? Optional.of(topic) : Optional.empty();
    }

    public Object getTopicIfExists(String name) throws Exception { return getTopic(name, false); }

    public Object getOrCreateTopic(String name) throws Exception {
        return getTopic(name, true).thenApply(Optional::get);
    }

    public CompletableFuture<Optional<Object>> getTopic(String name, boolean create) throws Exception {
        try {
            admin.topics().getStats(name);
        } catch (PulsarAdminException.NotFoundException e) {
            if (!create) return CompletableFuture.completedFuture(Optional.empty());
            admin.topics().createNonPartitionedTopic(name);
        }
        return CompletableFuture.completedFuture(Optional.of(topic(name)));
    }

    Object topic(String name) throws Exception {
        if (!TopicName.get(name).isPersistent()) StandIn.refuse("NonPersistentTopic");
        return StandIn.of(PersistentTopic.class, new TopicView(admin.topics(), name));
    }

    public static void compact(PulsarAdmin admin, String topic) throws Exception {
        admin.topics().triggerCompaction(topic);
        LongRunningProcessStatus run;
        while ((run = admin.topics().compactionStatus(topic)).status == LongRunningProcessStatus.Status.RUNNING)
            Thread.sleep(50);
        if (run.status != LongRunningProcessStatus.Status.SUCCESS) throw new IllegalStateException(run.lastError);
    }

    /** For tests that expect a cluster without the tenants that Oxbow starts with. It closes the client. */
    public static void deleteTenants(PulsarAdmin admin) throws Exception {
        try (admin) {
            for (String tenant : admin.tenants().getTenants()) {
                for (String namespace : admin.namespaces().getNamespaces(tenant))
                    admin.namespaces().deleteNamespace(namespace);
                admin.tenants().deleteTenant(tenant);
            }
        }
    }

    public record TopicView(Topics topics, String getName) {
        TopicStats stats() throws Exception { return topics.getStats(getName); }

        public Object getProducers() throws Exception {
            Map<String, Producer> all = new HashMap<>();
            for (PublisherStats each : stats().getPublishers())
                all.put(each.getProducerName(), StandIn.of(Producer.class, each));
            return all;
        }

        public Map<String, Object> getSubscriptions() throws Exception {
            Map<String, Object> all = new HashMap<>();
            for (String name : stats().getSubscriptions().keySet())
                all.put(name, StandIn.of(PersistentSubscription.class, new SubscriptionView(this, name)));
            return all;
        }

        public Object getSubscription(String name) throws Exception { return getSubscriptions().get(name); }
        public Object close(boolean force) { return topics.unloadAsync(getName); }
    }

    public record SubscriptionView(TopicView topic, String getName) {
        SubscriptionStats stats() throws Exception { return topic.stats().getSubscriptions().get(getName); }

        public long getNumberOfEntriesInBacklog(boolean precise) throws Exception { return stats().getMsgBacklog(); }

        public Object getConsumers() throws Exception {
            List<Consumer> all = new ArrayList<>();
            for (ConsumerStats each : stats().getConsumers())
                all.add(StandIn.of(Consumer.class, new ConsumerView(this, each.getConsumerName())));
            return all;
        }
    }

    public record ConsumerView(SubscriptionView subscription, String consumerName) {
        ConsumerStats stats() throws Exception {
            var all = subscription.stats().getConsumers().stream();
            return all.filter(each -> each.getConsumerName().equals(consumerName)).findFirst().orElseThrow();
        }

        public int getUnackedMessages() throws Exception { return stats().getUnackedMessages(); }
        public int getAvailablePermits() throws Exception { return stats().getAvailablePermits(); }
    }
}
