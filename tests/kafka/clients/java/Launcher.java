import java.io.IOException;
import java.util.Arrays;

/** Usage: Launcher CLASS ARGUMENT... Runs a main class until stdin closes, so that no JVM outlives its test. */
public class Launcher {
  public static void main(String[] args) throws Exception {
    var watcher = new Thread(() -> {
      try {
        System.in.readAllBytes();
      } catch (IOException closed) {
        // The same as the end of the input.
      }
      System.exit(0);
    });
    watcher.setDaemon(true);
    watcher.start();
    Class.forName(args[0]).getMethod("main", String[].class).invoke(null, (Object) Arrays.copyOfRange(args, 1, args.length));
  }
}
