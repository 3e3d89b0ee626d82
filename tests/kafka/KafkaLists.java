import java.util.Arrays;
import java.util.Collection;
import java.util.stream.Collectors;
import org.apache.kafka.common.acl.AclOperation;
import org.apache.kafka.common.acl.AclPermissionType;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.resource.PatternType;
import org.apache.kafka.common.resource.ResourceType;
import org.apache.kafka.server.config.QuotaConfig;
import org.apache.kafka.storage.internals.log.LogConfig;

/** Prints the names of Kafka's configs, quotas and parts of an ACL, one list on each line. */
public class KafkaLists {
    static void print(String list, Collection<?> names) {
        System.out.println(list + " " + names.stream().map(Object::toString).collect(Collectors.joining(" ")));
    }

    public static void main(String[] arguments) {
        print("configs", LogConfig.configNames());
        print("config-resources", Arrays.asList(ConfigResource.Type.values()));
        print("quotas", QuotaConfig.userAndClientQuotaConfigs().names());
        print("ip-quotas", QuotaConfig.ipConfigs().names());
        print("resources", Arrays.asList(ResourceType.values()));
        print("operations", Arrays.asList(AclOperation.values()));
        print("patterns", Arrays.asList(PatternType.values()));
        print("permissions", Arrays.asList(AclPermissionType.values()));
    }
}
