package shim;

import java.lang.reflect.*;
import java.util.*;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import org.testng.*;
import org.testng.annotations.*;

/** Runs the methods of a TestNG class that match a pattern. */
public class Run implements IInvokedMethodListener, IMethodInterceptor, IAnnotationTransformer {
    /** The methods that Broker.java stands in for. */
    static final String ANSWERED = Arrays.stream(Broker.class.getNestMembers())
                                           .flatMap(type -> Arrays.stream(type.getMethods()))
                                           .map(Method::getName)
                                           .collect(Collectors.joining("|"));
    static final Pattern INTERNALS = Pattern.compile(
            "org\\.apache\\.pulsar\\.broker\\.PulsarService\\.(?!getConfig|getBrokerServiceUrl"
            + "|get(Safe)?WebServiceAddress"
            + "|getAdvertisedAddress|getBrokerListenPort|getListenPort|getBrokerId|getClient|getAdminClient|close"
            + "|getBrokerService).*"
            + "|.*PulsarTestContext\\.get(?!PulsarService|Config).*|.*\\.mockZooKeeper.*"
            + "|.*NamespaceBundleFactory\\.getBundles|.*MockedPulsarService\\.getAdmin"
            + "|.*\\.(rolloverPerIntervalStats|runGC|runMessageExpiryCheck|getServiceProducer)"
            + "|.*\\.(PrometheusMetricsTestUtil|CollectorRegistry)\\..*"
            + "|org\\.apache\\.pulsar\\.broker\\.service\\.(\\w+\\.)?"
            + "(\\w*(Topic|Subscription)|BrokerService|Producer|Consumer)\\.(?!(" + ANSWERED + ")$).*");
    static final String HARNESSES = ".*/(MockedPulsarServiceBaseTest|TransactionTestBase)";
    /** These run first in their classes, because earlier tests would leave producers or readers open. */
    static final String FIRST = ".*(MultiTopicsReaderTest.testMulti(NonPartitioned.*|Topic)"
            + "|testProducerTasksCleanupWhenUsingExclusiveProducers)";
    /** This one runs last in its class, because it leaves authentication on. */
    static final String LAST = ".*BrokerServiceTest.testTlsWithAuthParams";
    final String methods;

    Run(String methods) { this.methods = methods; }

    static void run(String name, String methods) throws ClassNotFoundException {
        Class<?> type = Class.forName(name);
        type.getDeclaredMethods(); // if a class in a signature is missing, TestNG silently runs nothing
        TestNG run = new TestNG(false);
        run.setTestClasses(new Class<?>[] {type});
        run.addListener(new Run(methods));
        run.setConfigFailurePolicy(org.testng.xml.XmlSuite.FailurePolicy.CONTINUE);
        run.setVerbose(0);
        run.run();
        Clients.closeAll();
    }

    /** The suite's own limits are for an idle machine, so only that of Results applies. */
    public void transform(ITestAnnotation test, Class type, Constructor constructor, Method method) {
        test.setTimeOut(0);
        test.setInvocationCount(1);
        test.setRetryAnalyzer(org.testng.internal.annotations.DisabledRetryAnalyzer.class);
    }

    public List<IMethodInstance> intercept(List<IMethodInstance> all, ITestContext context) {
        var chosen = new ArrayList<>(all.stream().filter(each -> wanted(each.getMethod())).toList());
        chosen.sort(Comparator.comparing(each -> !each.getMethod().getQualifiedName().matches(FIRST)));
        chosen.sort(Comparator.comparing(each -> each.getMethod().getQualifiedName().matches(LAST)));
        return chosen;
    }

    boolean wanted(ITestNGMethod test) {
        if (!test.getMethodName().matches(methods)) return false;
        String objection = Scan.objection(test.getConstructorOrMethod().getMethod(), INTERNALS);
        for (ITestNGMethod[] setups :
                List.of(test.getTestClass().getBeforeClassMethods(), test.getTestClass().getBeforeTestMethods()))
            for (ITestNGMethod setup : setups)
                if (objection == null)
                    objection = Scan.objection(setup.getConstructorOrMethod().getMethod(), Pattern.compile(""));
        if (objection != null) Results.line("left_out", test.getMethodName(), objection);
        return objection == null;
    }

    public void beforeInvocation(IInvokedMethod method, ITestResult result) {
        Results.begin(Results.nextCase(result.getMethod().getMethodName()), Arrays.toString(result.getParameters()));
    }

    /** A set-up or clean-up gets a result only if it fails. */
    public void afterInvocation(IInvokedMethod method, ITestResult result) {
        if (result.getStatus() == ITestResult.FAILURE)
            Results.end(Results.current, result.getThrowable());
        else if (method.isTestMethod() && result.getStatus() == ITestResult.SUCCESS)
            Results.end(Results.current, null);
        else if (method.isTestMethod())
            Results.line("left_out", Results.current, "skipped: " + result.getThrowable());
    }
}
