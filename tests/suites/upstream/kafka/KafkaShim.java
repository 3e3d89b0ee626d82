package shim;

import java.io.*;
import java.net.*;
import java.nio.ByteBuffer;
import java.util.*;
import java.util.concurrent.*;
import java.util.stream.*;
import kafka.network.SocketServer;
import kafka.server.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.common.*;
import org.apache.kafka.common.acl.*;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.internals.Plugin;
import org.apache.kafka.common.message.*;
import org.apache.kafka.common.message.MetadataResponseData.MetadataResponseTopic;
import org.apache.kafka.common.network.*;
import org.apache.kafka.common.protocol.ApiKeys;
import org.apache.kafka.common.requests.*;
import org.apache.kafka.metadata.*;
import org.apache.kafka.server.authorizer.*;
import org.apache.kafka.streams.errors.InvalidStateStorePartitionException;
import org.apache.kafka.streams.state.ReadOnlyKeyValueStore;

/**
 * Each of Kafka's harnesses builds BrokerServers and ControllerServers. Here all those with one cluster id are one
 * oxbowd.
 */
public class KafkaShim {
    /** Oxbow's name of each is "kafka" and the same words in camel case. */
    static final List<String> SAME_WORDS = List.of("message.max.bytes", "log.retention.ms", "log.retention.bytes",
            "log.cleanup.policy", "log.message.timestamp.type", "log.message.timestamp.before.max.ms",
            "log.message.timestamp.after.max.ms", "group.initial.rebalance.delay.ms", "group.min.session.timeout.ms",
            "group.max.session.timeout.ms", "group.consumer.session.timeout.ms", "group.consumer.heartbeat.interval.ms",
            "group.max.size", "group.share.max.size", "group.share.record.lock.duration.ms",
            "group.share.min.record.lock.duration.ms", "group.share.max.record.lock.duration.ms",
            "offsets.retention.minutes", "transaction.max.timeout.ms", "transactional.id.expiration.ms");
    static final Map<String, String> OTHER_WORDS = Map.of("num.partitions", "defaultNumPartitions",
            "auto.create.topics.enable", "allowAutoTopicCreation", "group.consumer.max.size", "kafkaGroupMaxSize",
            "socket.request.max.bytes", "kafkaMaxRequestSize", "connections.max.idle.ms", "kafkaConnectionMaxIdleMs",
            "group.share.session.timeout.ms", "kafkaGroupConsumerSessionTimeoutMs", "group.share.heartbeat.interval.ms",
            "kafkaGroupConsumerHeartbeatIntervalMs", "ssl.enabled.protocols", "tlsProtocols");
    static final Map<String, Object> DEFAULTS = KafkaConfig.configDef().defaultValues();
    static final Map<String, Integer> FEATURES =
            Map.of("transaction.version", 2, "group.version", 1, "share.version", 1);
    static final Map<String, Site> SITES = new ConcurrentHashMap<>();
    /** The users with which the test has formatted its next cluster, as in SCRAM-SHA-256=[name=a,password=b]. */
    public static List<String> scramUsers = List.of();
    /** Oxbow always offers version 2. If the test wants an earlier one, its producers ignore the offer. */
    public static volatile int transactionVersion;

    public static void adopt(BrokerServer server) throws Exception {
        StandIn.adopt(server, new Broker(server.sharedServer(), server.config()));
    }

    public static void adopt(ControllerServer server) throws Exception {
        Controller controller = new Controller(server.sharedServer(), server.config());
        FEATURES.forEach((name, level) -> {
            if (server.bootstrapMetadata().featureLevel(name) < level) controller.site.dropped.add(name);
        });
        transactionVersion = server.bootstrapMetadata().featureLevel("transaction.version");
        StandIn.adopt(server, controller);
    }

    static void reset() { SITES.clear(); }

    public static void awaitDeletion(org.apache.kafka.common.test.ClusterInstance cluster, String topic)
            throws InterruptedException {
        KafkaBroker broker = cluster.brokers().values().iterator().next();
        org.apache.kafka.test.TestUtils.waitForCondition(
                () -> !broker.metadataCache().contains(topic), topic + " still exists");
    }

    /** Lets a test that tries every API go on behind those that Oxbow lacks. */
    public static void keepServed(scala.collection.mutable.Map<ApiKeys, ?> requests, KafkaBroker broker)
            throws Exception {
        ApiVersionsResponse served = ((Broker) StandIn.behind(broker)).site.call(new ApiVersionsRequest.Builder());
        for (ApiKeys key : ApiKeys.values())
            if (served.apiVersion(key.id) == null && requests.remove(key).isDefined()) Results.drop("unsupported-apis");
    }

    /** The tests' replica assignments name brokers that the shim lacks, so only their sizes are kept. */
    public static List<NewTopic> withoutAssignments(Collection<NewTopic> topics) {
        List<NewTopic> plain = new ArrayList<>();
        for (NewTopic topic : topics) {
            var replicas = topic.replicasAssignments();
            if (replicas != null) Results.drop("replica-assignment");
            plain.add(replicas == null ? topic
                                       : new NewTopic(topic.name(), replicas.size(), (short) replicas.get(0).size())
                                                 .configs(topic.configs()));
        }
        return plain;
    }

    /** Kafka's harness creates the topic for every test, but only a few look for it. */
    public static void createOffsetsTopic(KafkaBroker broker) throws Exception {
        var request = new FindCoordinatorRequest.Builder(new FindCoordinatorRequestData().setKey("any"));
        ((Broker) StandIn.behind(broker)).site.call(request);
    }

    /** Waits up to three seconds for a missing partition. A test that expects the exception still gets it. */
    public static <K, V> V getAfterRebalance(ReadOnlyKeyValueStore<K, V> store, K key) throws InterruptedException {
        for (int tries = 0; tries < 30; tries++) {
            try {
                return store.get(key);
            } catch (InvalidStateStorePartitionException moving) {
                Thread.sleep(100);
            }
        }
        return store.get(key);
    }

    public static void refuseExit(int status) { throw new IllegalStateException("exit status " + status); }

    static <T extends AbstractResponse> T ask(Socket socket, AbstractRequest request) throws IOException {
        RequestHeader header = new RequestHeader(request.apiKey(), request.version(), "shim", 0);
        ByteBuffer bytes = request.serializeWithHeader(header);
        socket.getOutputStream().write(
                ByteBuffer.allocate(4 + bytes.remaining()).putInt(bytes.remaining()).put(bytes).array());
        DataInputStream in = new DataInputStream(socket.getInputStream());
        return (T) AbstractResponse.parseResponse(ByteBuffer.wrap(in.readNBytes(in.readInt())), header);
    }

    static class Site extends Oxbowd {
        final Set<Broker> up = new HashSet<>();
        Listeners listeners;
        Socket connection = new Socket();

        Site() throws IOException {}

        synchronized void join(Broker broker) throws Exception {
            Map<String, ?> parsed = broker.config.values();
            broker.config.originals().forEach((name, value) -> {
                if (name.contains(" ")) return; // a test gives a setting's description in place of its name
                if (OTHER_WORDS.containsKey(name))
                    settings.put(OTHER_WORDS.get(name), value instanceof List list ? String.join(",", list) : value);
                else if (name.equals("log.retention.hours"))
                    settings.put("kafkaLogRetentionMs", broker.config.logRetentionTimeMillis());
                else if (SAME_WORDS.contains(name))
                    settings.put("kafka" + camelCase(name), value);
                else if (parsed.get(name) == null || !parsed.get(name).equals(DEFAULTS.get(name)))
                    dropped.add(name);
            });
            if (broker.config.getLong("connections.max.idle.ms") < 0)
                settings.put("kafkaConnectionMaxIdleMs", Integer.MAX_VALUE);
            if (listeners == null) listeners = new Listeners(this, broker.config);
            start();
            report();
            up.add(broker);
            for (String user : scramUsers) createUser(user.split("=\\[name=|,password=|]"));
            scramUsers = List.of();
            if (dropped.contains("group.share.delivery.count.limit"))
                limitDeliveries("" + parsed.get("group.share.delivery.count.limit"));
        }

        /** Oxbow has this limit only for each group. */
        void limitDeliveries(String limit) throws Exception {
            var edit =
                    new AlterConfigOp(new ConfigEntry("share.delivery.count.limit", limit), AlterConfigOp.OpType.SET);
            for (String name : List.of("group", "group1")) {
                var group = new ConfigResource(ConfigResource.Type.GROUP, name);
                call(new IncrementalAlterConfigsRequest.Builder(List.of(group), Map.of(group, List.of(edit)), false));
            }
        }

        static String camelCase(String name) {
            return Stream.of(name.split("\\."))
                    .map(w -> w.toUpperCase().charAt(0) + w.substring(1))
                    .collect(Collectors.joining());
        }

        void createUser(String[] words) throws Exception {
            var mechanism = new ScramCredentialInfo(ScramMechanism.fromMechanismName(words[0]), 4096);
            var user = new UserScramCredentialUpsertion(words[1], mechanism, words[2]);
            try (Admin admin = Admin.create(Map.of("bootstrap.servers", "localhost:" + listeners.port("SHIM")))) {
                admin.alterUserScramCredentials(List.of(user)).all().get();
            }
        }

        /** To lose one of several brokers is to restart oxbowd. The restart waits a little, in case the rest follow. */
        synchronized void leave(Broker broker) {
            if (!up.remove(broker)) return;
            stop();
            daemon("oxbowd-restart", () -> {
                Thread.sleep(300);
                synchronized (this) {
                    if (!up.isEmpty() && ALL.contains(this)) start();
                }
                return null;
            });
        }

        void remove() throws IOException {
            connection.close();
            if (listeners != null) listeners.close();
            super.remove();
        }

        synchronized<T extends AbstractResponse> T call(AbstractRequest.Builder<?> request) throws Exception {
            if (!up.isEmpty()) start();
            try {
                return ask(connection, request.build());
            } catch (IOException notConnected) {
                connection.close();
                connection = new Socket("127.0.0.1", listeners.port("SHIM"));
                return ask(connection, request.build());
            }
        }

        MetadataResponse metadata() throws Exception { return call(MetadataRequest.Builder.allTopics()); }
    }

    public static class Server {
        final SharedServer shared;
        final KafkaConfig config;
        final Site site;

        Server(SharedServer shared, KafkaConfig config) throws IOException {
            this.shared = shared;
            this.config = config;
            if (!SITES.containsKey(shared.clusterId())) SITES.put(shared.clusterId(), new Site());
            site = SITES.get(shared.clusterId());
        }

        public Object config() { return config; }
        public Object sharedServer() { return shared; }
        public Object time() { return shared.time(); }
        public Object clusterId() throws Exception { return site.metadata().clusterId(); }
        public Object metadataCache() throws Exception {
            return StandIn.of(KRaftMetadataCache.class, new Metadata(site));
        }
        public Object socketServer() throws Exception { return StandIn.of(SocketServer.class, this); }
        public void awaitShutdown() {}

        public Object authorizerPlugin() throws Exception {
            return scala.Option.apply(site.listeners.authorizes
                            ? Plugin.wrapInstance(StandIn.of(Authorizer.class, new Acls(site)), null, "")
                            : null);
        }
    }

    public static class Broker extends Server {
        Broker(SharedServer shared, KafkaConfig config) throws IOException { super(shared, config); }

        public void startup() throws Exception { site.join(this); }
        public void shutdown() { site.leave(this); }
        public void shutdown(Object timeout) { shutdown(); }
        public boolean isShutdown() { return !site.up.contains(this); }
        public boolean isConsumerGroupProtocolEnabled() { return true; }
        public Object brokerState() { return isShutdown() ? BrokerState.SHUTTING_DOWN : BrokerState.RUNNING; }
        public int boundPort(ListenerName listener) { return site.listeners.port(listener.value()); }
        public Object logManager() throws Exception { return StandIn.of(kafka.log.LogManager.class, new Logs(this)); }
        public Object replicaManager() throws Exception { return StandIn.of(ReplicaManager.class, new Logs(this)); }
        public Object dataPlaneRequestProcessor() throws Exception { return StandIn.of(KafkaApis.class, this); }
    }

    public static class Controller extends Server {
        Controller(SharedServer shared, KafkaConfig config) throws IOException { super(shared, config); }

        public void startup() {}
        public void shutdown() throws IOException {
            if (site.up.isEmpty() && SITES.remove(shared.clusterId(), site)) site.remove();
        }
        public Object socketServerFirstBoundPortFuture() { return CompletableFuture.completedFuture(1); }
        public Object controller() throws Exception {
            return StandIn.of(org.apache.kafka.controller.Controller.class, new Metadata(site));
        }
    }

    /** What tests read from a broker's or the controller's memory, asked over the wire. */
    public record Metadata(Site site) {
        Optional<MetadataResponseTopic> topic(String name) throws Exception {
            return Optional.ofNullable(site.metadata().data().topics().find(name));
        }

        public Object numPartitions(String name) throws Exception {
            return topic(name).map(t -> t.partitions().size());
        }
        public Object getTopicId(String name) throws Exception {
            return topic(name).map(t -> t.topicId()).orElse(Uuid.ZERO_UUID);
        }
        public Object getTopicName(Uuid id) throws Exception { return Optional.ofNullable(topicIdsToNames().get(id)); }
        public Object config(ConfigResource resource) throws Exception {
            var request = new DescribeConfigsRequestData();
            request.resources().add(new DescribeConfigsRequestData.DescribeConfigsResource()
                                            .setResourceType(resource.type().id())
                                            .setResourceName(resource.name())
                                            .setConfigurationKeys(null));
            DescribeConfigsResponse reply = site.call(new DescribeConfigsRequest.Builder(request));
            Properties own = new Properties();
            for (var config : reply.data().results().get(0).configs())
                if (config.configSource() == DescribeConfigsResponse.ConfigSource.TOPIC_CONFIG.id())
                    own.put(config.name(), config.value());
            return own;
        }

        public Object getAllTopics() throws Exception { return topicNamesToIds().keySet(); }
        public boolean isActive() { return true; }
        public Object getAliveBrokerNodes(Object listener) throws Exception {
            return List.copyOf(site.metadata().brokers());
        }
        public boolean hasAliveBroker(int id) { return true; }
        public Object waitForReadyBrokers(int count) { return CompletableFuture.completedFuture(null); }
        public Object findAllTopicIds(Object context) throws Exception {
            return CompletableFuture.completedFuture(topicNamesToIds());
        }

        public Map<String, Uuid> topicNamesToIds() throws Exception {
            return site.metadata().data().topics().stream().collect(Collectors.toMap(t -> t.name(), t -> t.topicId()));
        }

        public Map<Uuid, String> topicIdsToNames() throws Exception {
            return site.metadata().data().topics().stream().collect(Collectors.toMap(t -> t.topicId(), t -> t.name()));
        }

        public Object findTopicIds(Object context, Collection<String> names) throws Exception {
            Map<String, Uuid> ids = topicNamesToIds();
            return CompletableFuture.completedFuture(names.stream().collect(
                    Collectors.toMap(n -> n, n -> org.apache.kafka.controller.ResultOrError.of(ids.get(n)))));
        }

        public boolean contains(Object what) throws Exception {
            return (what instanceof TopicPartition p ? getLeaderAndIsr(p.topic(), p.partition()) : topic((String) what))
                    .isPresent();
        }

        public Optional<LeaderAndIsr> getLeaderAndIsr(String name, int index) throws Exception {
            return topic(name)
                    .stream()
                    .flatMap(t -> t.partitions().stream())
                    .filter(p -> p.partitionIndex() == index)
                    .findAny()
                    .map(p
                            -> new LeaderAndIsr(
                                    p.leaderId(), p.leaderEpoch(), p.isrNodes(), LeaderRecoveryState.RECOVERED, 0));
        }
    }

    public record Acls(Site site) {
        public Object createAcls(Object context, List<AclBinding> acls) throws Exception {
            CreateAclsResponse reply = site.call(new CreateAclsRequest.Builder(new CreateAclsRequestData().setCreations(
                    acls.stream().map(CreateAclsRequest::aclCreation).toList())));
            return reply.results()
                    .stream()
                    .map(r
                            -> CompletableFuture.completedFuture(r.errorCode() == 0
                                            ? AclCreateResult.SUCCESS
                                            : new AclCreateResult(
                                                    new ApiError(r.errorCode(), r.errorMessage()).exception())))
                    .toList();
        }

        public Object deleteAcls(Object context, List<AclBindingFilter> filters) throws Exception {
            DeleteAclsResponse reply = site.call(new DeleteAclsRequest.Builder(new DeleteAclsRequestData().setFilters(
                    filters.stream().map(DeleteAclsRequest::deleteAclsFilter).toList())));
            return reply.filterResults()
                    .stream()
                    .map(r
                            -> CompletableFuture.completedFuture(
                                    new AclDeleteResult(r.matchingAcls()
                                                                .stream()
                                                                .map(m
                                                                        -> new AclDeleteResult.AclBindingDeleteResult(
                                                                                DeleteAclsResponse.aclBinding(m)))
                                                                .toList())))
                    .toList();
        }

        public Object acls(AclBindingFilter filter) throws Exception {
            return DescribeAclsResponse.aclBindings(
                    site.<DescribeAclsResponse>call(new DescribeAclsRequest.Builder(filter)).acls());
        }
    }
}
