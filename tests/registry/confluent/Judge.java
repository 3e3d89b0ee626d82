// Confluent's Protobuf serializer, deserializer and mock registry, for compare.py.
// A request is a line of words between tabs. Its answer is a line of JSON, which is a string after a failure.
import com.fasterxml.jackson.databind.ObjectMapper;
import com.google.protobuf.DescriptorProtos;
import com.google.protobuf.DescriptorProtos.FileDescriptorProto;
import com.google.protobuf.DescriptorProtos.FileDescriptorSet;
import com.google.protobuf.Descriptors.Descriptor;
import com.google.protobuf.Descriptors.FieldDescriptor;
import com.google.protobuf.Descriptors.FileDescriptor;
import com.google.protobuf.DynamicMessage;
import com.google.protobuf.ExtensionRegistry;
import com.google.protobuf.Message;
import io.confluent.kafka.schemaregistry.SchemaProvider;
import io.confluent.kafka.schemaregistry.client.CachedSchemaRegistryClient;
import io.confluent.kafka.schemaregistry.client.MockSchemaRegistryClient;
import io.confluent.kafka.schemaregistry.client.SchemaRegistryClient;
import io.confluent.kafka.schemaregistry.client.rest.entities.SchemaReference;
import io.confluent.kafka.schemaregistry.protobuf.ProtobufSchemaProvider;
import io.confluent.kafka.serializers.protobuf.KafkaProtobufDeserializer;
import io.confluent.kafka.serializers.protobuf.KafkaProtobufSerializer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.*;

public class Judge {
    final Map<String, FileDescriptor> files = new HashMap<>();
    final Map<String, Descriptor> types = new HashMap<>();
    final Set<String> uploaded = new HashSet<>();
    SchemaRegistryClient registry;
    KafkaProtobufSerializer<Message> serializer;
    KafkaProtobufDeserializer<Message> deserializer;

    // Builds the descriptors as generated classes do, with their custom options.
    Judge(Path set) throws Exception {
        var extensions = ExtensionRegistry.newInstance();
        files.put("google/protobuf/descriptor.proto", DescriptorProtos.getDescriptor());
        for (var plain : FileDescriptorSet.parseFrom(Files.readAllBytes(set)).getFileList()) {
            if (files.containsKey(plain.getName())) continue;
            var imports = plain.getDependencyList().stream().map(files::get).toArray(FileDescriptor[]::new);
            var file = FileDescriptor.buildFrom(FileDescriptorProto.parseFrom(plain.toByteString(), extensions), imports);
            for (var field : file.getExtensions()) {
                if (field.getJavaType() != FieldDescriptor.JavaType.MESSAGE) extensions.add(field);
                else extensions.add(field, DynamicMessage.getDefaultInstance(field.getMessageType()));
            }
            files.put(file.getName(), file);
            file.getMessageTypes().forEach(this::index);
        }
    }

    void index(Descriptor type) {
        types.put(type.getFullName(), type);
        type.getNestedTypes().forEach(this::index);
    }

    // The reader has a client of its own, because the writer's would answer from its cache.
    Object connect(String url, String json) throws Exception {
        List<SchemaProvider> providers = List.of(new ProtobufSchemaProvider());
        Map<String, Object> config = new ObjectMapper().readerForMapOf(Object.class).readValue(json);
        config.put("schema.registry.url", url);
        boolean isMock = url.startsWith("mock:");
        registry = isMock ? new MockSchemaRegistryClient(providers) : client(url);
        serializer = new KafkaProtobufSerializer<>(registry, config);
        deserializer = new KafkaProtobufDeserializer<>(isMock ? registry : client(url), config);
        uploaded.clear();
        return true;
    }

    static SchemaRegistryClient client(String url) {
        return new CachedSchemaRegistryClient(url, 10000, List.of(new ProtobufSchemaProvider()), Map.of());
    }

    // Registers a file as Python's client does: as a descriptor, after its imports.
    int upload(String subject, FileDescriptor file, boolean normalizes) throws Exception {
        var references = new ArrayList<SchemaReference>();
        for (var imported : file.getDependencies()) {
            String name = imported.getName();
            if (name.matches("(confluent|google/protobuf|google/type)/.*")) continue;
            if (uploaded.add(name)) upload(name, imported, normalizes);
            references.add(new SchemaReference(name, name, 1));
        }
        String descriptor = Base64.getEncoder().encodeToString(file.toProto().toByteArray());
        return registry.register(subject, registry.parseSchema("PROTOBUF", descriptor, references).get(), normalizes);
    }

    Object dump() throws Exception {
        var rows = new ArrayList<Object>();
        for (String subject : registry.getAllSubjects()) {
            for (int version : registry.getAllVersions(subject)) {
                var stored = registry.getSchemaMetadata(subject, version);
                rows.add(Map.of("subject", subject, "version", version, "id", stored.getId(), "schemaType", "PROTOBUF",
                    "schema", stored.getSchema(), "references", stored.getReferences()));
            }
        }
        return rows;
    }

    Message read(String topic, String record) {
        return deserializer.deserialize(topic, HexFormat.of().parseHex(record));
    }

    Object write(String topic, Message message) {
        return List.of(HexFormat.of().formatHex(serializer.serialize(topic, message)));
    }

    Object answer(String[] words) throws Exception {
        return switch (words[0]) {
            case "connect" -> connect(words[1], words[2]);
            case "write" -> write(words[1], DynamicMessage.getDefaultInstance(types.get(words[2])));
            case "read" -> List.of(read(words[1], words[2]).getDescriptorForType().getFullName());
            case "forward" -> write(words[3], read(words[1], words[2]));
            case "upload" -> upload(words[1], files.get(words[2]), Boolean.parseBoolean(words[3]));
            case "dump" -> dump();
            default -> throw new IllegalArgumentException(words[0]);
        };
    }

    public static void main(String[] arguments) throws Exception {
        var judge = new Judge(Path.of(arguments[0]));
        var json = new ObjectMapper();
        for (var lines = new Scanner(System.in); lines.hasNextLine();) {
            Object answer;
            try {
                answer = judge.answer(lines.nextLine().split("\t"));
            } catch (Throwable failure) {
                while (failure.getCause() != null) failure = failure.getCause();
                answer = failure.toString();
            }
            System.out.println(json.writeValueAsString(answer));
        }
    }
}
