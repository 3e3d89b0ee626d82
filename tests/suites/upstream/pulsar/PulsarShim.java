package shim;

import java.lang.reflect.Field;
import java.net.*;
import java.util.*;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import org.apache.pulsar.broker.*;
import org.apache.pulsar.broker.service.BrokerService;
import org.apache.pulsar.broker.testcontext.PulsarTestContext;
import org.apache.pulsar.client.admin.PulsarAdmin;
import org.apache.pulsar.client.api.PulsarClient;

/**
 * Pulsar's test base class asks for a PulsarTestContext, and gets an oxbowd with the settings of its
 * ServiceConfiguration.
 */
public class PulsarShim extends Oxbowd {
    static final ServiceConfiguration DEFAULTS = new ServiceConfiguration();
    static final Pattern OURS =
            Pattern.compile("(broker|web)ServicePort.*|(configurationM|m)etadataStore.*|advertisedAddress"
                    + "|bindAddress|brokerShutdownTimeoutMs|managedLedgerCacheSizeMB|loadBalancerOverride.*");
    /** Oxbow's defaults of these differ on purpose, and the tests rely on Pulsar's. */
    static final Set<String> ALWAYS =
            Set.of("acknowledgmentAtBatchIndexLevelEnabled", "isDelayedDeliveryDeliverAtTimeStrict");
    /** Oxbow's limit has the same effect on a new topic, but not on one that grows. */
    static final Map<String, String> RENAMED = Map.of("maxNumPartitionsPerPartitionedTopic", "maxPartitionsPerRequest");
    static final Set<String> KNOWN = Set.of(System.getProperty("settings").split(","));
    /** The configuration of the broker that TransactionTestBase is about to start. */
    public static ServiceConfiguration building;
    final int webTls = port(), pulsarTls = port();
    final List<AutoCloseable> clients = new ArrayList<>();
    ServiceConfiguration conf;
    Map<String, String> applied = Map.of();
    boolean wantsNewPort, hasColdStorage;

    PulsarShim() throws Exception { settings.put("kafkaServicePort", port()); }

    /** After a restart, `previous` is the context whose data must be kept. */
    public static PulsarTestContext context(ServiceConfiguration conf, PulsarTestContext previous) throws Exception {
        boolean again = previous != null && StandIn.behind(previous) instanceof Context c && ALL.contains(c.shim);
        PulsarShim shim = again ? ((Context) StandIn.behind(previous)).shim : new PulsarShim();
        shim.conf = conf;
        if (shim.wantsNewPort) shim.settings.put("brokerServicePort", shim.pulsar = port());
        shim.wantsNewPort = false;
        shim.restart();
        return StandIn.of(
                PulsarTestContext.class, new Context(shim, StandIn.of(PulsarService.class, shim.new Service())));
    }

    /**
     * Tests change the running broker's configuration object. A live key is then set over REST, and another one by a
     * restart.
     */
    public static void changed(ServiceConfiguration conf) throws Exception {
        for (Oxbowd each : ALL)
            if (each instanceof PulsarShim shim && shim.conf == conf && shim.process != null) shim.follow();
    }

    /** As on Pulsar, a broker keeps its port across a restart, unless the test has asked for any free one again. */
    public static void portChanged(ServiceConfiguration conf) {
        for (Oxbowd each : ALL)
            if (each instanceof PulsarShim shim && shim.conf == conf && shim.process != null)
                shim.wantsNewPort = conf.getBrokerServicePort().equals(Optional.of(0));
    }

    public static boolean startsWithCluster(String name) {
        return name.equals("global") || ALL.stream().anyMatch(each -> name.equals(each.settings.get("clusterName")));
    }

    /** Oxbow takes offload policies only once a tier rule names a storage. */
    public static void nameColdStorage() throws Exception {
        for (Oxbowd each : ALL)
            if (each instanceof PulsarShim shim && shim.process != null && !shim.hasColdStorage) {
                shim.storage("register", "cold", "--uri", "embedded:" + shim.folder.resolve("cold"));
                shim.storage("tier", "cold", "--all");
                shim.hasColdStorage = true;
            }
    }

    void storage(String... words) throws Exception {
        String program = PROGRAM.replaceFirst("oxbowd$", "oxbowctl");
        List<String> command = new ArrayList<>(List.of(program, "--url", "http://127.0.0.1:" + web, "storage"));
        command.addAll(List.of(words));
        Process run = new ProcessBuilder(command).redirectErrorStream(true).start();
        String said = new String(run.getInputStream().readAllBytes());
        if (run.waitFor() != 0) throw new IllegalStateException(said);
    }

    void follow() throws Exception {
        for (var setting : wanted().entrySet()) {
            if (!KNOWN.contains(setting.getKey()) || setting.getValue().equals(applied.get(setting.getKey()))) continue;
            if (setting.getKey().matches("(?i).*(auth|tls|token).*"))
                continue; // these come in groups, before a restart
            if (rest("POST",
                        "brokers/configuration/" + setting.getKey() + "/"
                                + URLEncoder.encode(setting.getValue(), "UTF-8"))
                    >= 300)
                restartWith(setting.getKey(), setting.getValue());
            applied.put(setting.getKey(), setting.getValue());
        }
        wanted().keySet().stream().filter(key -> !KNOWN.contains(key)).forEach(Results::drop);
    }

    /** If oxbowd refuses the value, this case is left out, and the next ones get a broker without it. */
    void restartWith(String key, String value) throws Exception {
        try {
            restart();
        } catch (StandIn.Unreachable e) {
            settings.remove(key, value);
            dropped.add(key);
            start();
            throw e;
        }
    }

    /** Also finds a change inside a collection of settings, for which no setter is called. */
    void report() {
        super.report();
        wanted().forEach((key, value) -> {
            if (!value.equals(applied.get(key))) Results.drop(key);
        });
    }

    void restart() throws Exception {
        stop();
        applied = wanted();
        applied.keySet().retainAll(KNOWN);
        settings.putAll(applied);
        if (conf.getTlsCertificateFilePath() != null || conf.isTlsEnabledWithKeyStore())
            settings.putAll(Map.of("brokerServicePortTls", pulsarTls, "webServicePortTls", webTls));
        if (conf.getAuthenticationProviders().toString().contains("Basic")) // the tests name it in a system property
            settings.putIfAbsent("basicAuthConf", "src/test/resources/authentication/basic/.htpasswd");
        start();
    }

    Map<String, String> wanted() {
        Map<String, String> wanted = new TreeMap<>();
        conf.getProperties().forEach((key, value) -> wanted.put("" + key, "" + value));
        for (Field field : ServiceConfiguration.class.getDeclaredFields()) {
            String key = RENAMED.getOrDefault(field.getName(), field.getName());
            if (key.equals("properties") || OURS.matcher(key).matches()) continue;
            String value = text(field, conf);
            if (ALWAYS.contains(key) || applied.containsKey(key) || !value.equals(text(field, DEFAULTS)))
                wanted.put(key, value);
        }
        return wanted;
    }

    static String text(Field field, ServiceConfiguration of) {
        try {
            field.setAccessible(true);
            return text(field.get(of));
        } catch (IllegalAccessException e) {
            throw new IllegalStateException(e);
        }
    }

    static String text(Object value) {
        if (value instanceof Optional<?> maybe) return text(maybe.orElse(null));
        if (value instanceof Collection<?> all)
            return all.stream().map(Object::toString).collect(Collectors.joining(","));
        return Objects.toString(value, "");
    }

    int rest(String method, String path) throws Exception {
        HttpURLConnection call =
                (HttpURLConnection) new URL("http://127.0.0.1:" + web + "/admin/v2/" + path).openConnection();
        call.setRequestMethod(method);
        return call.getResponseCode();
    }

    public record Context(PulsarShim shim, PulsarService getPulsarService) {
        public Object getConfig() { return shim.conf; }
        public Object getMockZooKeeper() { return null; }
        public Object getMockZooKeeperGlobal() { return null; }

        public void close() throws Exception {
            getPulsarService.close();
            shim.remove();
        }
    }

    public class Service {
        final int pulsar = PulsarShim.this.pulsar;
        PulsarAdmin admin;

        boolean tls() { return settings.containsKey("webServicePortTls"); }

        public Object getConfig() { return conf; }
        public Object getConfiguration() { return conf; }
        public String getBrokerServiceUrl() { return "pulsar://localhost:" + pulsar; }
        public String getBrokerServiceUrlTls() { return tls() ? "pulsar+ssl://localhost:" + pulsarTls : null; }
        public String getWebServiceAddress() { return "http://localhost:" + web; }
        public String getWebServiceAddressTls() { return tls() ? "https://localhost:" + webTls : null; }
        public String getSafeWebServiceAddress() { return getWebServiceAddress(); }
        public String getAdvertisedAddress() { return "localhost"; }
        public String getBrokerId() { return "localhost:" + web; }
        public Object getBrokerListenPort() { return Optional.of(pulsar); }
        public Object getBrokerListenPortTls() { return Optional.of(pulsarTls); }
        public Object getListenPortHTTP() { return Optional.of(web); }
        public Object getListenPortHTTPS() { return Optional.of(webTls); }
        public Object getClient() throws Exception {
            return kept(PulsarClient.builder().serviceUrl(getBrokerServiceUrl()).build());
        }
        public PulsarAdmin getAdminClient() throws Exception {
            if (admin == null) admin = kept(PulsarAdmin.builder().serviceHttpUrl(getWebServiceAddress()).build());
            return admin;
        }
        public Object getBrokerService() throws Exception {
            if (conf.isAuthenticationEnabled()) StandIn.refuse("PulsarService.getBrokerService");
            return StandIn.of(BrokerService.class, new Broker(getAdminClient()));
        }

        <T extends AutoCloseable> T kept(T client) {
            clients.add(client);
            return client;
        }

        public void close() throws Exception {
            while (!clients.isEmpty()) clients.remove(0).close();
            stop();
        }
    }
}
