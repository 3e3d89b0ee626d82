// Prints the subject and the user that Kafka would give each certificate, on a line each. Arguments: RULES FILE...
import java.io.FileInputStream;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.security.cert.CertificateFactory;
import java.security.cert.X509Certificate;
import java.util.Arrays;
import org.apache.kafka.common.security.ssl.SslPrincipalMapper;

public class Subjects {
    public static void main(String[] arguments) throws Exception {
        var out = new PrintStream(System.out, true, StandardCharsets.UTF_8);
        for (String file : Arrays.copyOfRange(arguments, 1, arguments.length)) {
            var certificate = CertificateFactory.getInstance("X.509").generateCertificate(new FileInputStream(file));
            String subject = ((X509Certificate) certificate).getSubjectX500Principal().getName();
            out.println(subject);
            out.println(SslPrincipalMapper.fromRules(arguments[0]).getName(subject));
        }
    }
}
