package paxosd;

import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.io.ObjectInputStream;
import java.io.ObjectOutputStream;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.Executor;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.RejectedExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.stream.IntStream;

/** Tests the client inside a host program. Each output line reports one check. */
public final class Host {
  private Host() {}

  public static void main(String[] args) throws Exception {
    String servers = args[0];
    try (Client client = Client.of(servers)) {
      List<CompletableFuture<Answer>> answers =
          IntStream.range(0, 1000).mapToObj(i -> client.requestAsync("" + i)).toList();
      System.out.println("answered " + answers.stream().filter(one -> one.join().value().startsWith("answer")).count());
      // A callback may make a blocking request.
      String both = client.requestAsync("one")
          .thenApply(one -> one.value() + ", " + client.request("two").value())
          .join();
      System.out.println(both);
      // A thread that is already interrupted sends nothing.
      Session before = client.session();
      Thread.currentThread().interrupt();
      tell("request", () -> client.request("unsent"));
      tell("timed request", () -> client.request("unsent", Duration.ofDays(1)));
      tell("read", () -> client.read("unsent"));
      tell("query", () -> client.query(1));
      tell("retry", () -> client.askAgain(new Asked(before.id(), before.no(), "unsent")));
      System.out.println("still interrupted: " + Thread.interrupted());
      System.out.println("numbers used: " + (client.session().no() - before.no()));
    }
    Client closing = Client.of(servers);
    closing.requestAsync("three").thenRun(closing::close).join();
    tell("closed", () -> closing.request("four"));
    tell("closed", () -> closing.askAgain(new Asked(1, 1, "four")));
    Executor full = task -> {
      throw new RejectedExecutionException("no more");
    };
    try (Client client = Client.builder(servers).executor(full).build()) {
      System.out.println("refused: " + client.requestAsync("ten").get(5, TimeUnit.SECONDS).value());
    }
    ExecutorService single = Executors.newSingleThreadExecutor();
    try (Client client = Client.builder(servers).executor(single).build()) {
      System.out.println("joined: " + single.submit(() -> client.requestAsync("a").join().value()).get());
      System.out.println("got: " + single.submit(() -> client.requestAsync("b").get().value()).get());
      System.out.println("session copied: " + copyOf(client.session()).equals(client.session()));
    } finally {
      single.shutdown();
    }
    try {
      closing.askAgain(new Asked(1, 2, "c"));
    } catch (UnknownOutcomeException error) {
      System.out.println("error copied: " + ((UnknownOutcomeException) copyOf(error)).asked());
    }
    // No server listens on port 1.
    try (Client client = Client.builder("127.0.0.1:1").timeout(Duration.ofMillis(200)).build()) {
      tell("alone", () -> client.request("five"));
      CompletableFuture<Answer> cancelled = client.requestAsync("six", Duration.ofDays(100_000_000_000L));
      cancelled.cancel(true);
      tell("cancelled", cancelled::join);
      CompletableFuture<Answer> late = client.requestAsync("seven", Duration.ofDays(1));
      tell("late", late.orTimeout(10, TimeUnit.MILLISECONDS)::join);
      Thread.currentThread().interrupt();
      tell("interrupted", () -> client.request("eight", Duration.ofDays(1)));
      System.out.println("still interrupted: " + Thread.interrupted());
      Thread.currentThread().interrupt();
      ReadOptions anywhere = ReadOptions.ANYWHERE.within(Duration.ofDays(1));
      tell("interrupted", () -> client.read("nine", anywhere));
      System.out.println("still interrupted: " + Thread.interrupted());
      tell("large", () -> client.request("é".repeat(200_000)));
    }
  }

  private static Object copyOf(Object original) throws IOException, ClassNotFoundException {
    ByteArrayOutputStream bytes = new ByteArrayOutputStream();
    try (ObjectOutputStream output = new ObjectOutputStream(bytes)) {
      output.writeObject(original);
    }
    return new ObjectInputStream(new ByteArrayInputStream(bytes.toByteArray())).readObject();
  }

  private static void tell(String what, Runnable asking) {
    try {
      asking.run();
      System.out.println(what + ": answered");
    } catch (RequestException error) {
      System.out.println(what + ": " + error.certainty() + " " + error.code());
    } catch (CancellationException error) {
      System.out.println(what + ": cancelled");
    } catch (CompletionException error) {
      System.out.println(what + ": " + (error.getCause() instanceof TimeoutException ? "time-out" : error));
    }
  }
}
