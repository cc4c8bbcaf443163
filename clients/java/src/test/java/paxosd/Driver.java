package paxosd;

import java.io.BufferedReader;
import java.io.FileDescriptor;
import java.io.FileOutputStream;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.OutputStream;
import java.io.UncheckedIOException;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.Locale;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import paxosd.wire.Json;

/**
 * Test driver for the transcript: exposes the client on stdin and stdout, or runs an application
 * (clients/README.md, "Driver").
 */
public final class Driver {
  private static final OutputStream OUTPUT = new FileOutputStream(FileDescriptor.out);

  private final Map<String, Client> clients = new HashMap<>();

  /** Errors with an unknown outcome, by call name. */
  private final Map<String, UnknownOutcomeException> unknown = new ConcurrentHashMap<>();

  private Driver() {}

  public static void main(String[] args) throws IOException {
    String role = args.length == 0 ? "" : args[0];
    Application application = Application.of(Driver::answer);
    if (role.equals("reading-app")) application.reads((value, request) -> answer(value, request) + "?");
    if (role.equals("later-app")) {
      application = Application.withLater(Driver::answerInTime, Driver::hear).readsWithTime(Driver::readInTime);
    }
    if (!role.isEmpty()) application.run(args);
    new Driver().drive();
  }

  private static String answer(String value, AppRequest request) {
    if (value.equals("refuse me")) throw new AppException("no such thing");
    if (value.equals("crash")) throw new AssertionError("as asked");
    return request.id() + "." + request.no() + "@" + request.entry() + " " + value;
  }

  private static String readInTime(String value, TimedRequest request) {
    return answer(value, request.untimed()) + " at " + request.time().toEpochMilli();
  }

  private static String answerInTime(String value, TimedRequest request) {
    int times = value.startsWith("many") ? 257 : 1;
    for (int i = 0; i < times; i++) request.later(value, request.time().plusMillis(5));
    request.later("old");
    request.call("c", value, request.time().plusMillis(7));
    request.call("d", value);
    return readInTime(value, request);
  }

  private static void hear(String value, TimedRequest request) {
    request.call("heard", String.join(":", value, request.called(), request.outcome(), request.answer()));
  }

  private void drive() throws IOException {
    BufferedReader calls = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
    for (String line = calls.readLine(); line != null; line = calls.readLine()) take((Map<?, ?>) Json.read(line));
    for (Client client : clients.values()) client.close();
  }

  private void take(Map<?, ?> call) {
    String name = (String) call.get("client");
    Client client = clients.get(name);
    Duration timeout = milliseconds(call.get("timeout_ms"));
    String value = (String) call.get("value");
    switch ((String) call.get("do")) {
      case "open" -> clients.put(name, open(call));
      case "close" -> {
        clients.remove(name).close();
        print(Map.of("call", call.get("call"), "closed", true));
      }
      case "request" -> report(
          call, timeout == null ? client.requestAsync(value) : client.requestAsync(value, timeout));
      case "read" -> report(
          call, client.readAsync(value, new ReadOptions(milliseconds(call.get("age_ms")), timeout)));
      case "watch" -> new Thread(() -> watch(call, client.watch(value))).start();
      case "query" -> report(call, client.queryAsync((Long) call.get("entry")));
      case "outcome" -> report(call, client.outcomeAsync(unknown.get(call.get("of"))));
      default -> throw new IllegalArgumentException("an unknown call: " + call);
    }
  }

  private static Client open(Map<?, ?> call) {
    ClientBuilder options = Client.builder((String) call.get("servers"));
    if (call.get("session") instanceof Map<?, ?> session) {
      options.session(new Session((Long) session.get("id"), (Long) session.get("no")));
    }
    if (call.containsKey("beside_ms")) options.beside(milliseconds(call.get("beside_ms")));
    if (call.containsKey("silence_ms")) options.silence(milliseconds(call.get("silence_ms")));
    if (call.containsKey("timeout_ms")) options.timeout(milliseconds(call.get("timeout_ms")));
    return options.build();
  }

  private static Duration milliseconds(Object number) {
    return number == null ? null : Duration.ofNanos((long) (((Number) number).doubleValue() * 1e6));
  }

  private static void watch(Map<?, ?> call, Watch watch) {
    try {
      for (News news : watch) {
        print(Map.of("call", call.get("call"), "news", news.value(), "entry", news.entry()));
      }
    } catch (RequestException failure) {
      print(toResult(call, failure));
    }
  }

  private static Map<String, Object> toResult(Map<?, ?> call, RequestException failure) {
    Map<String, Object> result = new LinkedHashMap<>();
    result.put("call", call.get("call"));
    result.put("error", failure.certainty().name().toLowerCase(Locale.ROOT));
    result.put("code", failure.code());
    result.put("id", failure.asked().id());
    result.put("no", failure.asked().no());
    return result;
  }

  private void report(Map<?, ?> call, CompletableFuture<Answer> future) {
    future.whenComplete((answer, error) -> {
      if (error instanceof RequestException failure) {
        if (failure instanceof UnknownOutcomeException open) unknown.put((String) call.get("call"), open);
        print(toResult(call, failure));
        return;
      }
      Map<String, Object> result = new LinkedHashMap<>();
      result.put("call", call.get("call"));
      result.put("answer", answer.value());
      result.put("entry", answer.entry());
      result.put("id", answer.id());
      result.put("no", answer.no());
      print(result);
    });
  }

  private static void print(Map<?, ?> result) {
    synchronized (OUTPUT) {
      try {
        OUTPUT.write((Json.write(result) + "\n").getBytes(StandardCharsets.UTF_8));
      } catch (IOException error) {
        throw new UncheckedIOException(error);
      }
    }
  }
}
