import java.util.ArrayDeque;
import java.util.concurrent.CompletableFuture;
import java.util.function.Supplier;
import paxosd.Answer;
import paxosd.Client;
import paxosd.ReadOptions;

/** Loads a cluster through the Java client. ../libraries.ts describes the input and the output. */
final class ClosedLoop {
  private ClosedLoop() {}

  static void main(String[] args) {
    try (Client client = Client.builder(args[0]).credentials("").build()) {
      for (String line = IO.readln(); line != null; line = IO.readln()) {
        turn(client, line.split("\t"));
      }
    }
  }

  private static void turn(Client client, String[] fields) {
    String request = fields[4];
    Supplier<CompletableFuture<Answer>> submit =
        fields[2].equals("read")
            ? () -> client.readAsync(request, ReadOptions.LEADER)
            : () -> client.requestAsync(request);
    client.request(fields[3]);
    long start = System.nanoTime();
    long end = start + Long.parseLong(fields[1]) * 1_000_000;
    var futures = new ArrayDeque<CompletableFuture<Answer>>();
    while (futures.size() < Integer.parseInt(fields[0])) {
      futures.add(submit.get());
    }
    int responses = 0;
    for (; !futures.isEmpty(); responses++) {
      if (!futures.remove().join().value().equals(fields[5])) {
        throw new IllegalStateException("a response has another value than was written");
      }
      if (System.nanoTime() < end) {
        futures.add(submit.get());
      }
    }
    IO.println(responses + "\t" + (System.nanoTime() - start) / 1e9);
  }
}
