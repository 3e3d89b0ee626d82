// Reads lines of RULES, a tab and a principal. Prints the user that Kafka would give each, "refused" or "invalid".
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.util.List;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.common.security.kerberos.KerberosName;
import org.apache.kafka.common.security.kerberos.KerberosShortNamer;

public class ShortNames {
    @SuppressWarnings("unchecked")
    static String outcome(String rules, String principal) {
        KerberosShortNamer namer;
        try {
            var list = (List<String>) ConfigDef.parseType("rules", rules, ConfigDef.Type.LIST);
            namer = KerberosShortNamer.fromUnparsedRules("CORP", list);
        } catch (RuntimeException e) {
            return "invalid";
        }
        try {
            return namer.shortName(KerberosName.parse(principal));
        } catch (Exception e) {
            return "refused";
        }
    }

    public static void main(String[] arguments) {
        var out = new PrintStream(System.out, true, StandardCharsets.UTF_8);
        new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8))
            .lines()
            .forEach(line -> out.println(outcome(line.split("\t")[0], line.split("\t")[1])));
    }
}
