import com.fasterxml.jackson.databind.ObjectMapper;
import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.*;
import org.apache.kafka.common.acl.*;
import org.apache.kafka.common.resource.*;
import org.apache.kafka.common.serialization.*;

/** Usage: Control ADDRESS. Prepares and inspects a Kafka cluster. Answers each command on stdin with a line of JSON. */
public class Control {
  static Map<String, Object> config;
  static Admin admin;

  public static void main(String[] args) throws Exception {
    config = Map.of("bootstrap.servers", args[0], "default.api.timeout.ms", 240_000);
    admin = Admin.create(config);
    for (var input = new Scanner(System.in); input.hasNextLine(); )
      System.out.println(new ObjectMapper().writeValueAsString(run(new Scanner(input.nextLine()))));
  }

  static Object run(Scanner words) throws Exception {
    return switch (words.next()) {
      case "brokers" -> admin.describeCluster().nodes().get().size();
      case "create" -> admin.createTopics(List.of(new NewTopic(words.next(), words.nextInt(), (short) -1))).all().get();
      case "leader" -> {
        var topic = words.next();
        yield admin.describeTopics(List.of(topic)).allTopicNames().get().get(topic).partitions().get(0).leader().id();
      }
      // A topic that has an ACL is denied to all other users.
      case "allow" -> {
        var topic = new ResourcePattern(ResourceType.TOPIC, words.next(), PatternType.LITERAL);
        var entry = new AccessControlEntry("User:" + words.next(), "*", AclOperation.WRITE, AclPermissionType.ALLOW);
        var acl = new AclBinding(topic, entry);
        admin.createAcls(List.of(acl)).all().get();
        while (admin.describeAcls(acl.toFilter()).values().get().isEmpty()) Thread.yield();
        yield null;
      }
      case "write" -> write(words.next(), words.next(), words.hasNext() ? words.next() : "");
      case "read" -> read(words.next());
      default -> throw new IllegalArgumentException("unknown command");
    };
  }

  static long write(String topic, String key, String value) throws Exception {
    try (var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer())) {
      var record = new ProducerRecord<>(topic, key, value);
      record.headers().add("unit", "celsius".getBytes());
      return producer.send(record).get().partition();
    }
  }

  static List<Object> read(String topic) {
    try (var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
      var partitions = consumer.partitionsFor(topic).stream().map(one -> new TopicPartition(topic, one.partition())).toList();
      var records = new ArrayList<Object>();
      if (partitions.isEmpty()) return records;
      consumer.assign(partitions);
      consumer.seekToBeginning(partitions);
      var ends = consumer.endOffsets(partitions);
      while (partitions.stream().anyMatch(one -> consumer.position(one) < ends.get(one)))
        for (var record : consumer.poll(Duration.ofMillis(100))) {
          var headers = new HashMap<String, String>();
          record.headers().forEach(header -> headers.put(header.key(), new String(header.value())));
          records.add(Map.of("partition", record.partition(), "key", record.key(), "value", record.value(), "headers", headers));
        }
      return records;
    }
  }
}
