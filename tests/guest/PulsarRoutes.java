import java.lang.reflect.Method;
import java.util.Map;
import java.util.TreeSet;
import java.util.jar.JarFile;
import javax.ws.rs.HttpMethod;
import javax.ws.rs.Path;
import javax.ws.rs.QueryParam;
import org.apache.pulsar.broker.PulsarService;
import org.apache.pulsar.broker.service.ServerCnx;

/** Prints what Pulsar's broker serves, as "ROUTE METHOD PATH", "QUERY NAME METHOD PATH" and "HANDLER NAME". */
public class PulsarRoutes {
    /** Where the broker mounts the resources of each package. */
    static final Map<String, String> MOUNTS = Map.of("admin.v1", "/admin", "admin.v2", "/admin/v2", "admin.v3",
            "/admin/v3", "lookup.v1", "/lookup", "lookup.v2", "/lookup", "rest", "/topics", "web", "");
    static final String BROKER = "org.apache.pulsar.broker.";

    public static void main(String[] arguments) throws Exception {
        var lines = new TreeSet<String>();
        try (var jar = new JarFile(PulsarService.class.getProtectionDomain().getCodeSource().getLocation().getPath())) {
            for (var entry : jar.stream().filter(e -> e.getName().matches("[^$]*\\.class")).toList()) {
                String name = entry.getName().replace(".class", "").replace('/', '.');
                String mount = MOUNTS.get(name.replace(BROKER, "").replaceFirst("\\.\\w+$", ""));
                if (mount != null) {
                    addRoutes(lines, mount, Class.forName(name, false, PulsarService.class.getClassLoader()));
                }
            }
        }
        for (Method method : ServerCnx.class.getDeclaredMethods()) {
            if (method.getName().startsWith("handle") && method.getParameterCount() > 0
                    && method.getParameterTypes()[0].getSimpleName().startsWith("Command")) {
                lines.add("HANDLER " + method.getParameterTypes()[0].getSimpleName());
            }
        }
        lines.forEach(System.out::println);
    }

    static void addRoutes(TreeSet<String> lines, String mount, Class<?> resource) {
        Path root = resource.getAnnotation(Path.class);
        for (Class<?> type = resource; root != null && type != null; type = type.getSuperclass()) {
            for (Method method : type.getDeclaredMethods()) {
                Path own = method.getAnnotation(Path.class);
                String path = String.join("/", mount, root.value(), own == null ? "" : own.value());
                for (var annotation : method.getAnnotations()) {
                    HttpMethod verb = annotation.annotationType().getAnnotation(HttpMethod.class);
                    if (verb != null) {
                        String route = verb.value() + " " + path.replaceAll("/+", "/").replaceAll("/$", "");
                        lines.add("ROUTE " + route);
                        for (var parameter : method.getParameters()) {
                            if (parameter.isAnnotationPresent(QueryParam.class)) {
                                lines.add("QUERY " + parameter.getAnnotation(QueryParam.class).value() + " " + route);
                            }
                        }
                    }
                }
            }
        }
    }
}
