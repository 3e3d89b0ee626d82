// SecuredClient.java - logs in with the Java client and admin in every way, against Oxbow or Pulsar. Fails by throwing.
// Arguments: the TLS service URL, the HTTPS URL, the token secret, and the folder with the certificates.
import java.util.Date;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.Callable;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.pulsar.broker.authentication.utils.AuthTokenUtils;
import org.apache.pulsar.client.admin.PulsarAdmin;
import org.apache.pulsar.client.admin.PulsarAdminException;
import org.apache.pulsar.client.api.*;
import org.apache.pulsar.client.impl.auth.AuthenticationBasic;
import org.apache.pulsar.common.policies.data.AuthAction;

public class SecuredClient {
    static final String NAMESPACE = "public/default", TOPIC = "secured";
    static String serviceUrl, webUrl, secret, folder;

    static String token(String role, int seconds) {
        Date expiry = new Date(System.currentTimeMillis() + seconds * 1000L);
        return AuthTokenUtils.createToken(AuthTokenUtils.decodeSecretKey(secret.getBytes()), role, Optional.of(expiry));
    }

    static Authentication as(String role) {
        return AuthenticationFactory.token(token(role, 3600));
    }

    static PulsarClient client(Authentication login) throws Exception {
        return PulsarClient.builder().serviceUrl(serviceUrl).tlsTrustCertsFilePath(folder + "/ca.pem")
            .authentication(login).connectionTimeout(60, TimeUnit.SECONDS).build();
    }

    static PulsarAdmin admin(Authentication login) throws Exception {
        return PulsarAdmin.builder().serviceHttpUrl(webUrl).tlsTrustCertsFilePath(folder + "/ca.pem")
            .authentication(login).build();
    }

    static void fails(Class<? extends Exception> expected, Callable<?> call) throws Exception {
        try {
            call.call();
        } catch (Exception e) {
            if (expected.isInstance(e))
                return;
            throw e;
        }
        throw new AssertionError("no " + expected.getSimpleName());
    }

    static void await(String what, Callable<Boolean> condition) throws Exception {
        for (long end = System.nanoTime() + TimeUnit.SECONDS.toNanos(60); !condition.call(); Thread.sleep(20))
            if (System.nanoTime() > end)
                throw new AssertionError("not in time: " + what);
    }

    static void logsInAsAlice(Authentication login) throws Exception {
        try (PulsarClient client = client(login); PulsarAdmin admin = admin(login)) {
            client.newProducer().topic(TOPIC).create().send(new byte[1]);
            admin.topics().getStats(TOPIC);
            fails(PulsarAdminException.NotAuthorizedException.class, admin.tenants()::getTenants);
        }
    }

    static void isRefused(Authentication login, Class<? extends Exception> expected) throws Exception {
        try (PulsarClient client = client(login)) {
            fails(expected, client.newProducer().topic(TOPIC)::create);
        }
    }

    static void refreshesWithoutReconnecting() throws Exception {
        AtomicInteger renewals = new AtomicInteger(-1); // -1 until the producer is connected
        Authentication login = AuthenticationFactory.token(
            () -> token("alice", renewals.updateAndGet(n -> n < 0 ? n : n + 1) < 0 ? 4 : 3600));
        try (PulsarClient client = client(login)) {
            Producer<byte[]> producer = client.newProducer().topic(TOPIC).create();
            renewals.set(0);
            await("a challenge", () -> renewals.get() > 0);
            producer.send(new byte[1]);
            if (producer.getLastDisconnectedTimestamp() != 0)
                throw new AssertionError("the producer was disconnected");
        }
    }

    static void isCutOffByRevocation(PulsarAdmin root) throws Exception {
        try (PulsarClient client = client(as("alice"))) {
            Consumer<byte[]> consumer = client.newConsumer().topic(TOPIC).subscriptionName("s").subscribe();
            Producer<byte[]> producer = client.newProducer().topic(TOPIC).create();
            producer.send(new byte[1]);
            consumer.acknowledge(consumer.receive(60, TimeUnit.SECONDS));
            root.namespaces().revokePermissionsOnNamespace(NAMESPACE, "alice");
            await("both are disconnected", () -> !producer.isConnected() && !consumer.isConnected());
        }
    }

    public static void main(String[] args) throws Exception {
        serviceUrl = args[0];
        webUrl = args[1];
        secret = args[2];
        folder = args[3];
        AuthenticationBasic basic = new AuthenticationBasic();
        basic.configure("{\"userId\":\"alice\",\"password\":\"wonder\"}");
        try (PulsarAdmin root = admin(as("root"))) {
            Set<AuthAction> both = Set.of(AuthAction.produce, AuthAction.consume);
            root.namespaces().grantPermissionOnNamespace(NAMESPACE, "alice", both);
            logsInAsAlice(as("alice"));
            logsInAsAlice(basic);
            logsInAsAlice(AuthenticationFactory.TLS(folder + "/alice.pem", folder + "/alice.key"));
            isRefused(as("nobody"), PulsarClientException.AuthorizationException.class);
            Authentication expired = AuthenticationFactory.token(token("alice", -10));
            isRefused(expired, PulsarClientException.AuthenticationException.class);
            refreshesWithoutReconnecting();
            isCutOffByRevocation(root);
        }
        System.exit(0);
    }
}
