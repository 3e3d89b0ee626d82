package shim;

import java.io.*;
import java.net.*;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.util.*;
import java.util.concurrent.*;
import java.util.stream.*;
import kafka.network.SocketServer;
import kafka.server.*;
import org.apache.kafka.common.*;
import org.apache.kafka.common.acl.*;
import org.apache.kafka.common.internals.Plugin;
import org.apache.kafka.common.message.*;
import org.apache.kafka.common.message.MetadataResponseData.MetadataResponseTopic;
import org.apache.kafka.common.network.*;
import org.apache.kafka.common.requests.*;
import org.apache.kafka.common.security.auth.*;
import org.apache.kafka.metadata.*;
import org.apache.kafka.server.authorizer.*;
import org.apache.kafka.storage.internals.log.*;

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
            "socket.request.max.bytes", "kafkaMaxRequestSize", "connections.max.idle.ms", "kafkaConnectionMaxIdleMs");
    static final Map<String, Site> SITES = new ConcurrentHashMap<>();

    public static void adopt(BrokerServer server) throws Exception {
        StandIn.adopt(server, new Broker(server.sharedServer(), server.config()));
    }

    public static void adopt(ControllerServer server) throws Exception {
        StandIn.adopt(server, new Controller(server.sharedServer(), server.config()));
    }

    static void reset() { SITES.clear(); }

    public static void awaitDeletion(org.apache.kafka.common.test.ClusterInstance cluster, String topic)
            throws InterruptedException {
        KafkaBroker broker = cluster.brokers().values().iterator().next();
        org.apache.kafka.test.TestUtils.waitForCondition(
                () -> !broker.metadataCache().contains(topic), topic + " still exists");
    }

    static <T extends AbstractResponse> T ask(Socket socket, AbstractRequest request) throws IOException {
        RequestHeader header = new RequestHeader(request.apiKey(), request.version(), "shim", 0);
        ByteBuffer bytes = request.serializeWithHeader(header);
        socket.getOutputStream().write(
                ByteBuffer.allocate(4 + bytes.remaining()).putInt(bytes.remaining()).put(bytes).array());
        DataInputStream in = new DataInputStream(socket.getInputStream());
        return (T) AbstractResponse.parseResponse(ByteBuffer.wrap(in.readNBytes(in.readInt())), header);
    }

    static class Site extends Oxbowd {
        final Map<String, Integer> ports = new LinkedHashMap<>();
        final Map<String, Integer> bound = new LinkedHashMap<>();
        final List<Closeable> relays = new ArrayList<>();
        final Set<Broker> up = new HashSet<>();
        final byte[] key = UUID.randomUUID().toString().getBytes();
        boolean secured;

        Site() throws IOException {}

        synchronized void join(Broker broker) throws Exception {
            Map<String, Object> given = broker.config.originals();
            given.forEach((name, value) -> {
                if (OTHER_WORDS.containsKey(name))
                    settings.put(OTHER_WORDS.get(name), value);
                else if (!SAME_WORDS.contains(name))
                    dropped.add(name);
                else
                    settings.put("kafka"
                                    + Stream.of(name.split("\\."))
                                              .map(w -> w.toUpperCase().charAt(0) + w.substring(1))
                                              .collect(Collectors.joining()),
                            value);
            });
            if (ports.isEmpty()) listen(broker.config);
            start();
            report();
            up.add(broker);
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

        void listen(KafkaConfig config) throws Exception {
            secured = !config.getString("authorizer.class.name").isEmpty();
            listener("SHIM", "shim");
            if (settings.containsKey("metadataStoreUrl")) settings.put("kafkaInterBrokerListenerName", "SHIM");
            for (Endpoint e : scala.jdk.javaapi.CollectionConverters.asJava(config.dataPlaneListeners())) {
                if (e.securityProtocol() != SecurityProtocol.PLAINTEXT)
                    throw new StandIn.Unreachable("a listener with " + e.securityProtocol());
                listener(e.listener(),
                        ChannelBuilders.createPrincipalBuilder(config.values(), null, null)
                                .build(new PlaintextAuthenticationContext(
                                        InetAddress.getLoopbackAddress(), e.listener()))
                                .getName());
            }
            settings.put("kafkaListeners", each(name -> name + "://127.0.0.1:" + bound.get(name)));
            settings.put("kafkaAdvertisedListeners", each(name -> name + "://localhost:" + ports.get(name)));
            settings.put("kafkaListenerSecurityProtocolMap",
                    each(name -> name + (secured ? ":SASL_PLAINTEXT" : ":PLAINTEXT")));
            if (!secured) return;
            String superusers = ("shim;" + config.originals().getOrDefault("super.users", "shim"))
                                        .replace("User:", "")
                                        .replace(';', ',');
            if ("true".equals("" + config.originals().get("allow.everyone.if.no.acl.found")))
                superusers += ",ANONYMOUS";
            settings.putAll(Map.of("authenticationEnabled", true, "authorizationEnabled", true,
                    "authenticationProviders", "token", "tokenSecretKey", Files.write(folder.resolve("key"), key),
                    "superUserRoles", superusers));
        }

        String each(java.util.function.UnaryOperator<String> text) {
            return ports.keySet().stream().map(text).collect(Collectors.joining(","));
        }

        /** The ACL tests take a client's principal from its listener's name. So a relay logs in as that principal. */
        void listener(String name, String role) throws IOException {
            bound.put(name, port());
            ports.put(name, secured ? port() : bound.get(name));
            if (!secured) return;
            ServerSocket listening = new ServerSocket(ports.get(name), 50, InetAddress.getLoopbackAddress());
            relays.add(listening);
            daemon("relay", () -> {
                while (true) relay(listening.accept(), bound.get(name), role);
            });
        }

        void relay(Socket client, int port, String role) {
            daemon("relay", () -> {
                try (client; Socket server = new Socket("127.0.0.1", port)) {
                    client.setTcpNoDelay(true);
                    server.setTcpNoDelay(true);
                    ask(server,
                            new SaslHandshakeRequest(new SaslHandshakeRequestData().setMechanism("PLAIN"), (short) 1));
                    ask(server,
                            new SaslAuthenticateRequest(new SaslAuthenticateRequestData().setAuthBytes(
                                                                ("\0token\0" + token(role)).getBytes()),
                                    (short) 1));
                    daemon("relay", () -> {
                        try (server) {
                            return client.getInputStream().transferTo(server.getOutputStream());
                        }
                    });
                    return server.getInputStream().transferTo(client.getOutputStream());
                }
            });
        }

        String token(String role) throws Exception {
            Base64.Encoder base64 = Base64.getUrlEncoder().withoutPadding();
            String text = base64.encodeToString("{\"alg\":\"HS256\"}".getBytes()) + "."
                    + base64.encodeToString(("{\"sub\":\"" + role + "\"}").getBytes());
            javax.crypto.Mac mac = javax.crypto.Mac.getInstance("HmacSHA256");
            mac.init(new javax.crypto.spec.SecretKeySpec(key, "HmacSHA256"));
            return text + "." + base64.encodeToString(mac.doFinal(text.getBytes()));
        }

        void remove() throws IOException {
            for (Closeable listening : relays) listening.close();
            super.remove();
        }

        synchronized<T extends AbstractResponse> T call(AbstractRequest.Builder<?> request) throws Exception {
            if (!up.isEmpty()) start();
            try (Socket socket = new Socket("127.0.0.1", ports.get("SHIM"))) {
                return ask(socket, request.build());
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
            return scala.Option.apply(
                    site.secured ? Plugin.wrapInstance(StandIn.of(Authorizer.class, new Acls(site)), null, "") : null);
        }
    }

    public static class Broker extends Server {
        Broker(SharedServer shared, KafkaConfig config) throws IOException { super(shared, config); }

        public void startup() throws Exception { site.join(this); }
        public void shutdown() { site.leave(this); }
        public void shutdown(Object timeout) { shutdown(); }
        public boolean isShutdown() { return !site.up.contains(this); }
        public boolean isConsumerGroupProtocolEnabled() { return true; }
        public Object brokerState() { return isShutdown() ? BrokerState.NOT_RUNNING : BrokerState.RUNNING; }
        public int boundPort(ListenerName listener) { return site.ports.get(listener.value()); }
        public Object logManager() throws Exception { return StandIn.of(kafka.log.LogManager.class, new Logs(site)); }
        public Object replicaManager() throws Exception { return StandIn.of(ReplicaManager.class, new Logs(site)); }
        public Object dataPlaneRequestProcessor() throws Exception { return StandIn.of(KafkaApis.class, this); }
    }

    public static class Controller extends Server {
        Controller(SharedServer shared, KafkaConfig config) throws IOException { super(shared, config); }

        public void startup() {}
        public void shutdown() throws IOException {
            if (site.up.isEmpty()) site.remove();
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

    public record Logs(Site site) {
        public boolean getLog$default$2() { return false; }
        public Object getLog(TopicPartition partition, boolean future) throws Exception { return localLog(partition); }

        public Object localLog(TopicPartition partition) throws Exception {
            return scala.Option.apply(new Metadata(site).contains(partition)
                            ? StandIn.of(UnifiedLog.class, new Log(site, partition))
                            : null);
        }
    }

    public record Log(Site site, TopicPartition at) {
        public long logStartOffset() throws Exception { return offset(ListOffsetsRequest.EARLIEST_TIMESTAMP); }
        public long logEndOffset() throws Exception { return offset(ListOffsetsRequest.LATEST_TIMESTAMP); }
        public long highWatermark() throws Exception { return logEndOffset(); }
        public Object producerStateManager() throws Exception { return StandIn.of(ProducerStateManager.class, this); }

        long offset(long time) throws Exception {
            var wanted = new ListOffsetsRequestData.ListOffsetsPartition()
                                 .setPartitionIndex(at.partition())
                                 .setTimestamp(time);
            ListOffsetsResponse reply =
                    site.call(ListOffsetsRequest.Builder.forConsumer(true, IsolationLevel.READ_UNCOMMITTED)
                                      .setTargetTimes(ListOffsetsRequest.toListOffsetsTopics(Map.of(at, wanted))));
            return reply.topics().get(0).partitions().get(0).offset();
        }

        public Object activeProducers() throws Exception {
            var request = new DescribeProducersRequest.Builder(new DescribeProducersRequestData());
            request.addTopic(at.topic()).partitionIndexes().add(at.partition());
            Map<Long, ProducerStateEntry> all = new HashMap<>();
            for (var p : site.<DescribeProducersResponse>call(request)
                                 .data()
                                 .topics()
                                 .get(0)
                                 .partitions()
                                 .get(0)
                                 .activeProducers())
                all.put(p.producerId(),
                        StandIn.of(ProducerStateEntry.class,
                                new Producer(p.producerId(), (short) p.producerEpoch(), p.lastSequence())));
            return all;
        }
    }

    public record Producer(long producerId, short producerEpoch, int lastSeq) {}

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
