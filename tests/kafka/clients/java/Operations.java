import java.time.Duration;
import java.util.*;
import java.util.concurrent.Callable;
import java.util.regex.Pattern;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.*;
import org.apache.kafka.common.acl.*;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.quota.ClientQuotaFilter;
import org.apache.kafka.common.serialization.*;

/**
 * Usage: Operations ADDRESS. Runs consumer and admin operations, and prints the name and the result or exception of each.
 * The topic sensors has five records, idle has three empty partitions, spread has three partitions and one record, and
 * secret is denied.
 */
public class Operations {
  static final TopicPartition SENSORS = new TopicPartition("sensors", 0);
  static final TopicPartition IDLE = new TopicPartition("idle", 0);
  static final TopicPartition SECRET = new TopicPartition("secret", 0);
  static Map<String, Object> config;
  static Admin admin;

  public static void main(String[] args) {
    config = Map.of("bootstrap.servers", args[0]);
    admin = Admin.create(config);
    topics();
    consumers();
    groups();
    cluster();
    writes();
  }

  static void topics() {
    run("list topics", () -> new TreeSet<>(admin.listTopics().names().get()));
    for (var name : List.of("idle", "missing", "secret", "in/valid")) {
      run("describe topic " + name, () -> describeTopic(name).partitions().stream().map(one -> List.of(one.partition(), one.isr().size())).toList());
      run("describe config of " + name, () -> configOf(ConfigResource.Type.TOPIC, name).get("retention.ms").value());
    }
    run("describe topic by id", () -> nameOf(describeTopic("idle").topicId()));
    run("describe topic by unknown id", () -> nameOf(new Uuid(7, 7)));
    var specs = Map.of("earliest", OffsetSpec.earliest(), "latest", OffsetSpec.latest(), "max timestamp", OffsetSpec.maxTimestamp(),
        "past", OffsetSpec.forTimestamp(1), "future", OffsetSpec.forTimestamp(1L << 50));
    for (var partition : List.of(SENSORS, IDLE, SECRET))
      specs.forEach((name, spec) -> run(name + " offset of " + partition, () -> offsetOf(partition, spec)));
    run("earliest local offset", () -> offsetOf(SENSORS, OffsetSpec.earliestLocal()));
    run("sum of end offsets", () -> {
      long sum = 0;
      for (int index = 0; index < 3; index++) sum += offsetOf(new TopicPartition("spread", index), OffsetSpec.latest());
      return sum;
    });
  }

  static void consumers() {
    run("read", () -> readFrom(SENSORS, 0));
    run("read from an offset", () -> readFrom(SENSORS, 3));
    run("read committed", () -> readFrom(SENSORS, 0, "isolation.level=read_committed"));
    run("read with tiny fetches", () -> readFrom(SENSORS, 0, "max.partition.fetch.bytes=1", "fetch.max.bytes=1"));
    run("read beyond the end", () -> readFrom(SENSORS, 99, "auto.offset.reset=none"));
    run("reset from beyond the end", () -> readFrom(SENSORS, 99));
    run("read a denied topic", () -> readFrom(SECRET, 0));
    run("subscribe to a denied topic", () -> subscribe("secret", "group.id=denied"));
    run("subscribe without an offset", () -> subscribe("sensors", "group.id=a", "auto.offset.reset=none"));
    run("subscribe by duration", () -> subscribe("sensors", "group.id=b", "auto.offset.reset=by_duration:PT1H"));
    run("subscribe cooperatively", () -> subscribe("sensors", "group.id=c", "partition.assignment.strategy=" + CooperativeStickyAssignor.class.getName()));
    run("subscribe with a short session", () -> subscribe("sensors", "group.id=d", "session.timeout.ms=4000"));
    run("subscribe with the consumer protocol", () -> subscribe("sensors", "group.id=e", "group.protocol=consumer"));
  }

  static void groups() {
    try (var member = consumer("group.id=lake", "group.instance.id=one", "client.id=reader")) {
      member.subscribe(Pattern.compile("sens.*|idle"));
      run("subscribe by pattern", () -> poll(member));
      run("lag", () -> member.currentLag(SENSORS));
      run("committed before a commit", () -> member.committed(Set.of(SENSORS)));
      run("commit", () -> commit(member, SENSORS, new OffsetAndMetadata(3, "note")));
      run("commit a leader epoch", () -> commit(member, SENSORS, new OffsetAndMetadata(3, Optional.of(0), "note")));
      run("commit beyond the end", () -> commit(member, IDLE, new OffsetAndMetadata(99, "note")));
      run("commit large metadata", () -> commit(member, SENSORS, new OffsetAndMetadata(3, "x".repeat(4097))));
      run("commit to a denied topic", () -> commit(member, SECRET, new OffsetAndMetadata(0)));
      run("join with another assignor", () -> subscribe("sensors", "group.id=lake", "partition.assignment.strategy=" + RoundRobinAssignor.class.getName()));
      run("list consumer groups", () -> list("lake", ListGroupsOptions.forConsumerGroups()));
      run("list classic groups", () -> list("lake", new ListGroupsOptions().withTypes(Set.of(GroupType.CLASSIC))));
      run("list share groups", () -> list("lake", ListGroupsOptions.forShareGroups()));
      run("list empty groups", () -> list("lake", new ListGroupsOptions().inGroupStates(Set.of(GroupState.EMPTY))));
      run("group operations", () -> admin.describeConsumerGroups(List.of("lake"), new DescribeConsumerGroupsOptions().includeAuthorizedOperations(true))
          .all().get().get("lake").authorizedOperations() != null);
      manage("active", "lake");
    }
    for (var id : List.of("unknown", "one"))
      run("remove member " + id, () -> admin.removeMembersFromConsumerGroup("lake", new RemoveMembersFromConsumerGroupOptions(List.of(new MemberToRemove(id)))).all().get());
    run("resume", () -> subscribe("sensors", "group.id=lake"));
    manage("empty", "lake");
    manage("missing", "lake");
    run("group without a member is simple", () -> admin.describeConsumerGroups(List.of("lake")).all().get().get("lake").isSimpleConsumerGroup());
  }

  static void manage(String state, String group) {
    var suffix = ": " + state + " group";
    run("list" + suffix, () -> list(group, new ListGroupsOptions()));
    run("describe" + suffix, () -> {
      var found = admin.describeConsumerGroups(List.of(group)).all().get().get(group);
      var members = found.members().stream().map(one -> List.of(one.clientId(), one.groupInstanceId(), one.host(), sorted(one.assignment().topicPartitions())));
      return List.of(found.groupState(), found.type(), found.partitionAssignor(), members.toList());
    });
    run("delete offsets" + suffix, () -> admin.deleteConsumerGroupOffsets(group, Set.of(IDLE)).all().get());
    run("list offsets" + suffix, () -> sorted(admin.listConsumerGroupOffsets(group).partitionsToOffsetAndMetadata().get().entrySet().stream()
        .map(one -> one.getKey() + "@" + one.getValue().offset()).toList()));
    Runnable alter = () -> run("alter offsets" + suffix, () -> admin.alterConsumerGroupOffsets(group, Map.of(SENSORS, new OffsetAndMetadata(1))).all().get());
    // Altering creates a missing group.
    if (!state.equals("missing")) alter.run();
    run("delete" + suffix, () -> admin.deleteConsumerGroups(List.of(group)).all().get());
    if (state.equals("missing")) alter.run();
  }

  static void cluster() {
    run("describe cluster", () -> List.of(admin.describeCluster().nodes().get().size(), admin.describeCluster().clusterId().get().isEmpty()));
    run("broker has settings", () -> !configOf(ConfigResource.Type.BROKER, String.valueOf(brokerId())).entries().isEmpty());
    run("log directory has partitions", () -> admin.describeLogDirs(List.of(brokerId())).allDescriptions().get().get(brokerId()).values().stream()
        .anyMatch(one -> !one.replicaInfos().isEmpty()));
    run("list internal topics", () -> admin.listTopics(new ListTopicsOptions().listInternal(true)).names().get().contains("__consumer_offsets"));
    run("describe ACLs", () -> admin.describeAcls(AclBindingFilter.ANY).values().get().size());
    run("describe quotas", () -> admin.describeClientQuotas(ClientQuotaFilter.all()).entities().get());
    run("list reassignments", () -> admin.listPartitionReassignments().reassignments().get());
  }

  static void writes() {
    run("produce", () -> {
      try (var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer())) {
        return producer.send(new ProducerRecord<>("spread", "value")).get().topic();
      }
    });
    run("create topic", () -> admin.createTopics(List.of(new NewTopic("new", 1, (short) 1))).all().get());
    run("add partitions", () -> admin.createPartitions(Map.of("new", NewPartitions.increaseTo(2))).all().get());
    run("delete topic", () -> admin.deleteTopics(List.of("new")).all().get());
    run("delete records", () -> admin.deleteRecords(Map.of(IDLE, RecordsToDelete.beforeOffset(0))).all().get());
  }

  static void run(String name, Callable<?> operation) {
    Object result;
    try {
      result = Objects.requireNonNullElse(operation.call(), "ok");
    } catch (Throwable error) {
      while (error.getCause() != null) error = error.getCause();
      result = error.getClass().getSimpleName();
    }
    System.out.println(name + "\t" + result);
  }

  static Consumer<String, String> consumer(String... settings) {
    var all = new HashMap<>(config);
    all.putAll(Map.of("auto.offset.reset", "earliest", "enable.auto.commit", false, "fetch.max.wait.ms", 20));
    for (var setting : settings) all.put(setting.split("=")[0], setting.split("=")[1]);
    return new KafkaConsumer<>(all, new StringDeserializer(), new StringDeserializer());
  }

  static Object readFrom(TopicPartition partition, long offset, String... settings) {
    try (var consumer = consumer(settings)) {
      consumer.assign(List.of(partition));
      consumer.seek(partition, offset);
      return poll(consumer);
    }
  }

  static Object subscribe(String topic, String... settings) {
    try (var consumer = consumer(settings)) {
      consumer.subscribe(List.of(topic));
      return poll(consumer);
    }
  }

  /** Reads up to the last record of sensors. */
  static Object poll(Consumer<String, String> consumer) {
    var read = new ArrayList<Object>();
    while (true) {
      var records = consumer.poll(Duration.ofSeconds(60));
      if (records.isEmpty()) return "only " + read;
      for (var record : records) {
        read.add(List.of(record.offset(), record.key(), record.value(), record.timestampType()));
        record.headers().forEach(header -> read.add(header.key() + "=" + new String(header.value())));
        if (record.offset() == 4) return read;
      }
    }
  }

  static Object commit(Consumer<?, ?> consumer, TopicPartition partition, OffsetAndMetadata offset) {
    consumer.commitSync(Map.of(partition, offset));
    var stored = consumer.committed(Set.of(partition)).get(partition);
    return List.of(stored.offset(), stored.metadata(), stored.leaderEpoch().orElse(-1));
  }

  static Object list(String group, ListGroupsOptions options) throws Exception {
    return admin.listGroups(options).all().get().stream().filter(one -> one.groupId().equals(group)).toList();
  }

  static TopicDescription describeTopic(String name) throws Exception {
    return admin.describeTopics(List.of(name)).allTopicNames().get().get(name);
  }

  static String nameOf(Uuid id) throws Exception {
    return admin.describeTopics(TopicCollection.ofTopicIds(List.of(id))).allTopicIds().get().get(id).name();
  }

  static Config configOf(ConfigResource.Type type, String name) throws Exception {
    var resource = new ConfigResource(type, name);
    return admin.describeConfigs(List.of(resource)).all().get().get(resource);
  }

  static long offsetOf(TopicPartition partition, OffsetSpec spec) throws Exception {
    return admin.listOffsets(Map.of(partition, spec)).partitionResult(partition).get().offset();
  }

  static int brokerId() throws Exception {
    return admin.describeCluster().controller().get().id();
  }

  static List<String> sorted(Collection<?> items) {
    return items.stream().map(String::valueOf).sorted().toList();
  }
}
