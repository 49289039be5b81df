/** Takes the arguments of `kafka-storage.sh format`, with the properties file last. Formats the storage and starts Kafka. */
public class Broker {
  public static void main(String[] args) {
    kafka.tools.StorageTool.execute(args, System.err);
    kafka.Kafka.main(new String[] {args[args.length - 1]});
  }
}
