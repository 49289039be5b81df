// Publishes each line of its input with Paho for Java, in a persistent MQTT 5 session, and then prints the line.

import java.util.Scanner;
import org.eclipse.paho.mqttv5.client.MqttAsyncClient;
import org.eclipse.paho.mqttv5.client.MqttConnectionOptions;
import org.eclipse.paho.mqttv5.client.persist.MemoryPersistence;

public class PahoMeter {
  public static void main(String[] args) throws Exception {
    var options = new MqttConnectionOptions();
    options.setCleanStart(false);
    options.setSessionExpiryInterval(3600L);
    options.setAutomaticReconnect(true);
    var client = new MqttAsyncClient(args[0], "paho", new MemoryPersistence());
    client.connect(options).waitForCompletion();
    for (var input = new Scanner(System.in); input.hasNextLine(); ) {
      var line = input.nextLine();
      client.publish("meters/paho", line.getBytes(), 1, false);
      System.out.println(line);
    }
    System.exit(0);
  }
}
