package shim;

import java.util.regex.Pattern;
import org.junit.platform.engine.*;
import org.junit.platform.engine.discovery.DiscoverySelectors;
import org.junit.platform.engine.support.descriptor.MethodSource;
import org.junit.platform.launcher.*;
import org.junit.platform.launcher.core.*;

/** Runs the methods of a JUnit class that match a pattern. */
public class Run implements TestExecutionListener {
    static final Pattern INTERNALS = Pattern.compile(
            "kafka\\.server\\.(KafkaBroker|BrokerServer)\\.(quotaManagers|brokerTopicStats|metrics|\\w+Coordinator)"
            + "|.*\\.(bootstrapControllers|createStreamsGroup)");
    static final String HARNESSES = ".*/(QuorumTestHarness|ClusterInstance|KafkaClusterTestKit|EmbeddedKafkaCluster)";

    static void run(String name, String methods) {
        KafkaShim.reset();
        Savings.abandonClients();
        LauncherFactory.create(LauncherConfig.builder().enablePostDiscoveryFilterAutoRegistration(false).build())
                .execute(LauncherDiscoveryRequestBuilder.request()
                                 .selectors(DiscoverySelectors.selectClass(name))
                                 .configurationParameter("junit.jupiter.extensions.autodetection.enabled", "true")
                                 .configurationParameter("junit.jupiter.execution.timeout.mode", "disabled")
                                 .filters((PostDiscoveryFilter) test -> FilterResult.includedIf(wanted(test, methods)))
                                 .build(),
                        new Run());
    }

    static boolean wanted(TestDescriptor test, String methods) {
        if (!(test.getSource().orElse(null) instanceof MethodSource m)) return true;
        if (!m.getMethodName().matches(methods)) return false;
        String objection = Scan.objection(m.getJavaMethod(), INTERNALS);
        if (objection != null) Results.line("left_out", m.getMethodName(), objection);
        return objection == null;
    }

    static String method(TestIdentifier test) {
        return test.getSource().orElse(null) instanceof MethodSource m ? m.getMethodName() : "class";
    }

    public void executionStarted(TestIdentifier test) {
        Results.begin(test.isTest() ? Results.nextCase(method(test)) : method(test), test.getDisplayName());
    }

    public void executionSkipped(TestIdentifier test, String reason) {
        Results.line("left_out", Results.nextCase(method(test)), "Kafka has disabled it");
    }

    public void executionFinished(TestIdentifier test, TestExecutionResult result) {
        String name = test.isTest() ? Results.current : Results.nextCase(method(test));
        Throwable failure = result.getThrowable().orElse(null);
        if (result.getStatus() == TestExecutionResult.Status.ABORTED)
            Results.line("left_out", name, "skipped: " + failure.getMessage());
        else if (test.isTest() || failure != null)
            Results.end(name, failure);
    }
}
