package shim;

import java.io.*;
import java.net.*;
import java.nio.file.*;
import java.security.KeyStore;
import java.util.*;
import java.util.function.Function;
import java.util.stream.Collectors;
import kafka.server.KafkaConfig;
import org.apache.kafka.common.Endpoint;
import org.apache.kafka.common.message.*;
import org.apache.kafka.common.network.*;
import org.apache.kafka.common.requests.*;
import org.apache.kafka.common.security.JaasContext;
import org.apache.kafka.common.security.auth.*;

/**
 * Turns a broker's listeners, logins and authorizer into settings of oxbowd. The shim itself uses the listener SHIM.
 */
public class Listeners implements Closeable {
    /** Clients connect to `advertised`, which is a relay's port if it differs from `bound`. */
    record Listener(String name, SecurityProtocol protocol, int bound, int advertised) {}

    /** Those that a test's callback handler would check, for a JAAS entry without users. */
    public static Map<String, String> handlerPasswords = Map.of();

    final Map<String, Listener> all = new LinkedHashMap<>();
    final List<Closeable> relays = new ArrayList<>();
    final byte[] key = UUID.randomUUID().toString().getBytes();
    final Oxbowd oxbowd;
    final KafkaConfig config;
    final boolean authorizes, authenticates;

    Listeners(Oxbowd oxbowd, KafkaConfig config) throws Exception {
        this.oxbowd = oxbowd;
        this.config = config;
        List<Endpoint> endpoints = scala.jdk.javaapi.CollectionConverters.asJava(config.dataPlaneListeners());
        authorizes = !config.getString("authorizer.class.name").isEmpty();
        // Oxbow manages SCRAM users only with authentication.
        authenticates = authorizes || endpoints.stream().anyMatch(e -> e.securityProtocol().name.startsWith("SASL"))
                || (Results.folder + Results.current).contains("Scram");
        if (authenticates)
            oxbowd.settings.putAll(Map.of("authenticationEnabled", true, "authenticationProviders", "token",
                    "tokenSecretKey", Files.write(oxbowd.folder.resolve("key"), key)));
        if (authorizes) authorize();
        addPlain("SHIM", "shim");
        for (Endpoint e : endpoints) add(e.listener(), e.securityProtocol());
        if (oxbowd.settings.containsKey("metadataStoreUrl"))
            oxbowd.settings.put("kafkaInterBrokerListenerName", "SHIM");
        setForEach("kafkaListeners", each -> "://127.0.0.1:" + each.bound);
        setForEach("kafkaAdvertisedListeners", each -> "://localhost:" + each.advertised);
        setForEach("kafkaListenerSecurityProtocolMap", each -> ":" + each.protocol);
    }

    int port(String name) { return all.get(name).advertised; }

    public void close() throws IOException {
        for (Closeable listening : relays) listening.close();
    }

    void setForEach(String setting, Function<Listener, String> text) {
        oxbowd.settings.put(
                setting, all.values().stream().map(l -> l.name + text.apply(l)).collect(Collectors.joining(",")));
    }

    /** The tests' own authorizers allow ANONYMOUS everything, and others nothing. */
    void authorize() {
        String superusers = "shim;" + config.originals().getOrDefault("super.users", "shim");
        boolean plugin = !config.getString("authorizer.class.name").endsWith(".StandardAuthorizer");
        if (plugin) oxbowd.dropped.add("authorizer-plugin");
        if (plugin || "true".equals("" + config.originals().get("allow.everyone.if.no.acl.found")))
            superusers += ";ANONYMOUS";
        if (superusers.contains("Group:")) oxbowd.dropped.add("principal-type");
        oxbowd.settings.put("authorizationEnabled", true);
        oxbowd.settings.put("superUserRoles", superusers.replaceAll("User:|Group:", "").replace(';', ','));
    }

    void add(String name, SecurityProtocol protocol) throws Exception {
        if (protocol == SecurityProtocol.PLAINTEXT) {
            var values = config.valuesWithPrefixOverride(new ListenerName(name).configPrefix());
            var context = new PlaintextAuthenticationContext(InetAddress.getLoopbackAddress(), name);
            addPlain(name, ChannelBuilders.createPrincipalBuilder(values, null, null).build(context).getName());
            return;
        }
        if (protocol.name.endsWith("SSL")) copyCertificate();
        if (protocol.name.startsWith("SASL")) {
            oxbowd.settings.put("kafkaConnectionMaxReauthMs", config.getLong("connections.max.reauth.ms"));
            if (config.getList("sasl.enabled.mechanisms").contains("PLAIN")) copyPasswords(name);
        }
        int port = Oxbowd.port();
        all.put(name, new Listener(name, protocol, port, port));
    }

    /** The ACL tests take a client's principal from its listener's name. So a relay logs in as that principal. */
    void addPlain(String name, String role) throws IOException {
        int bound = Oxbowd.port(), advertised = authenticates ? Oxbowd.port() : bound;
        var protocol = authenticates ? SecurityProtocol.SASL_PLAINTEXT : SecurityProtocol.PLAINTEXT;
        all.put(name, new Listener(name, protocol, bound, advertised));
        if (!authenticates) return;
        ServerSocket listening = new ServerSocket(advertised, 50, InetAddress.getLoopbackAddress());
        relays.add(listening);
        Oxbowd.daemon("relay", () -> {
            while (true) relay(listening.accept(), bound, role);
        });
    }

    void relay(Socket client, int port, String role) {
        Oxbowd.daemon("relay", () -> {
            try (client; Socket server = new Socket("127.0.0.1", port)) {
                client.setTcpNoDelay(true);
                server.setTcpNoDelay(true);
                var mechanism = new SaslHandshakeRequestData().setMechanism("PLAIN");
                var login = new SaslAuthenticateRequestData().setAuthBytes(("\0token\0" + token(role)).getBytes());
                KafkaShim.ask(server, new SaslHandshakeRequest(mechanism, (short) 1));
                KafkaShim.ask(server, new SaslAuthenticateRequest(login, (short) 1));
                Oxbowd.daemon("relay", () -> {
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

    void copyCertificate() throws Exception {
        var factory = new org.apache.kafka.common.security.ssl.DefaultSslEngineFactory();
        factory.configure(config.values());
        KeyStore store = factory.keystore();
        String alias = store.aliases().nextElement();
        char[] password = config.getPassword("ssl.key.password").value().toCharArray();
        setPem("tlsKeyFilePath", "PRIVATE KEY", store.getKey(alias, password).getEncoded());
        setPem("tlsCertificateFilePath", "CERTIFICATE", store.getCertificate(alias).getEncoded());
        if (config.getString("ssl.client.auth").equals("required")) trustClients(factory.truststore());
    }

    /** In place of the tests' principal builders, ACLs match a certificate's subject or common name. */
    void trustClients(KeyStore store) throws Exception {
        List<byte[]> certificates = new ArrayList<>();
        for (String alias : Collections.list(store.aliases()))
            certificates.add(store.getCertificate(alias).getEncoded());
        setPem("tlsTrustCertsFilePath", "CERTIFICATE", certificates.toArray(byte[][] ::new));
        oxbowd.settings.put("tlsRequireTrustedClientCertOnConnect", true);
        oxbowd.settings.put("authenticationProviders", "token,tls");
        oxbowd.settings.put("superUserRoles", "shim,super-user");
    }

    void setPem(String setting, String label, byte[]... items) throws IOException {
        Base64.Encoder base64 = Base64.getMimeEncoder(64, "\n".getBytes());
        StringBuilder text = new StringBuilder();
        for (byte[] item : items)
            text.append("-----BEGIN %s-----\n%s\n-----END %1$s-----\n".formatted(label, base64.encodeToString(item)));
        setFile(setting, text);
    }

    void setFile(String setting, CharSequence text) throws IOException {
        oxbowd.settings.put(setting, Files.writeString(oxbowd.folder.resolve(setting), text));
    }

    void copyPasswords(String listener) throws IOException {
        Map<String, String> passwords = new TreeMap<>();
        for (var entry :
                JaasContext.loadServerContext(new ListenerName(listener), "PLAIN", Map.of()).configurationEntries())
            entry.getOptions().forEach((name, value) -> {
                if (name.startsWith("user_")) passwords.put(name.replaceFirst("user_", ""), "" + value);
            });
        if (passwords.isEmpty()) passwords.putAll(handlerPasswords);
        StringBuilder users = new StringBuilder();
        for (var user : passwords.entrySet()) {
            Process hash = new ProcessBuilder("openssl", "passwd", "-apr1", user.getValue()).start();
            users.append(user.getKey() + ":" + hash.inputReader().readLine() + "\n");
        }
        setFile("basicAuthConf", users);
        oxbowd.settings.put("authenticationProviders", "token,basic");
    }
}
