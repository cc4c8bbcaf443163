import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.concurrent.CompletionException;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Semaphore;
import paxosd.Client;
import paxosd.UnknownOutcomeException;

/** {@code Shop pool|virtual} runs two workers on the executor that also runs the client's callbacks. */
public class Shop {
  public static void main(String[] args) {
    ExecutorService executor = args[0].equals("pool")
        ? Executors.newFixedThreadPool(2)
        : Executors.newVirtualThreadPerTaskExecutor();
    Client client = Client.builder(System.getenv("SERVERS")).timeout(Duration.ofMinutes(1)).executor(executor).build();
    for (String worker : new String[] {"first", "second"}) {
      executor.execute(() -> {
        while (!Files.exists(Path.of(System.getenv("STOP")))) System.out.println(worker + " " + buy(client));
        System.out.println(worker + " done");
      });
    }
    // Virtual threads do not keep the JVM running.
    new Semaphore(0).acquireUninterruptibly();
  }

  private static String buy(Client client) {
    try {
      return client.requestAsync("ticket").join().value();
    } catch (CompletionException failure) {
      if (failure.getCause() instanceof UnknownOutcomeException error) return client.outcome(error).value();
      throw failure;
    }
  }
}
