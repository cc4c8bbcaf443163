package paxosd.programs;

import java.io.FileDescriptor;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import paxosd.Answer;
import paxosd.Asked;
import paxosd.Client;
import paxosd.DefiniteException;
import paxosd.ExecutedException;
import paxosd.ReadOptions;
import paxosd.UnknownOutcomeException;
import paxosd.wire.Json;
import paxosd.wire.ProtocolException;
import paxosd.wire.Secrets;

/** The key-value command (clients/README.md, "Key-value command"). */
public final class KvClient {
  private static final int OK = 0;
  private static final int KEY_NOT_FOUND = 1;
  private static final int USAGE = 2;
  private static final int DEFINITE = 3;
  private static final int UNKNOWN = 4;
  private static final int UNREACHABLE = 5;
  private static final int EXECUTED = 6;

  private static final int TIMEOUT_MS = 10_000;

  /** Delay before the command reports on a terminal why it is still waiting. */
  private static final int PROGRESS_DELAY_MS = 1500;

  private static final String HELP = """
      usage: KvClient [options] SERVERS put KEY VALUE… | get KEY

      Put and get keys of the key-value application of a paxosd cluster. SERVERS are HOST:PORT or PORT
      of any nodes, separated by commas. Everything after KEY is the value. Nothing after -- is an option.

      options:
        -V, --version     print the version
        --timeout-ms N    total timeout across all servers (default: 10000)
        --age-ms N        maximum staleness of a get, which any node may then serve (0: linearizable)
        --as FILE         client file for a cluster with a key (default: $PAXOSD_CLIENT)
        --ask ID:NO       session id and number of an earlier request to retry, with the same arguments
        -h, --help        print this help

      Exit codes:
        0  success                    4  outcome unknown; prints the command that resolves it
        1  key not found              5  no server reachable; not executed
        2  usage error                6  executed, but the response is unavailable, invalid or not printed
        3  refused; not executed
      """;

  private KvClient() {}

  public static void main(String[] args) {
    System.exit(run(args));
  }

  private static int run(String[] args) {
    Client client;
    Arguments arguments;
    String value;
    try {
      arguments = Arguments.parse(Terminal.words(args));
      if (arguments.servers() == null) Terminal.handleHelp(args, HELP);
      value = requestFor(arguments.words());
      if (arguments.options().containsKey("--age-ms") && !isGet(arguments)) {
        throw new IllegalArgumentException("--age-ms applies only to get");
      }
      arguments.ask();
      client = Client.builder(arguments.servers())
          .credentials(arguments.options().get("--as"))
          .timeout(Duration.ofMillis(arguments.milliseconds("--timeout-ms", TIMEOUT_MS)))
          .build();
    } catch (IllegalArgumentException error) {
      printError(error.getMessage() + " (try --help)");
      return USAGE;
    }
    try (client) {
      complainLater(client, arguments);
      return report(ask(client, arguments, value).value());
    } catch (UnknownOutcomeException error) {
      printError(error.getMessage() + "\n" + howToAsk(error.asked(), arguments));
      return UNKNOWN;
    } catch (DefiniteException error) {
      printError(error.getMessage() + "\nThe request was not executed.");
      return error.code().equals("unreachable") ? UNREACHABLE : DEFINITE;
    } catch (ExecutedException error) {
      printError(error.getMessage() + "\nThe request was executed.");
      return EXECUTED;
    }
  }

  private static boolean isGet(Arguments arguments) {
    return arguments.words().get(0).equals("get");
  }

  private static Answer ask(Client client, Arguments arguments, String value) {
    long[] earlier = arguments.ask();
    if (earlier != null) return client.askAgain(new Asked(earlier[0], earlier[1], value));
    if (!isGet(arguments)) return client.request(value);
    int ageMs = arguments.milliseconds("--age-ms", -1);
    return client.read(value, ageMs < 0 ? ReadOptions.LEADER : ReadOptions.olderBy(Duration.ofMillis(ageMs)));
  }

  private static String requestFor(List<String> words) {
    String operation = words.isEmpty() ? "" : words.get(0);
    if (!operation.equals("put") && !operation.equals("get")) {
      throw new IllegalArgumentException("unknown operation \"" + operation + "\": use put or get");
    }
    if (words.size() < 2) throw new IllegalArgumentException(operation + " needs a key");
    String key = words.get(1);
    if (operation.equals("get")) {
      if (words.size() > 2) throw new IllegalArgumentException("get takes one key");
      return KvStore.toGet(key);
    }
    if (words.size() < 3) throw new IllegalArgumentException("put needs a value: put " + key + " VALUE…");
    return KvStore.toPut(key, String.join(" ", words.subList(2, words.size())));
  }

  private static void printError(String text) {
    Terminal.print(FileDescriptor.err, "kvclient: " + Secrets.without(text) + "\n");
  }

  /** Reports on a terminal why the command is still waiting. */
  private static void complainLater(Client client, Arguments arguments) {
    if (System.console() == null) return;
    CompletableFuture.delayedExecutor(PROGRESS_DELAY_MS, TimeUnit.MILLISECONDS).execute(() -> {
      String trouble = client.trouble();
      int allMs = arguments.milliseconds("--timeout-ms", TIMEOUT_MS);
      if (trouble != null) printError(trouble + "\nRetrying for up to " + allMs + " ms in total.");
    });
  }

  /** Prints a response and returns the exit code. */
  private static int report(String text) {
    Map<?, ?> answer = Map.of();
    try {
      if (Json.read(text) instanceof Map<?, ?> fields) answer = fields;
    } catch (ProtocolException error) {
      // The response comes from another application.
    }
    if (Boolean.TRUE.equals(answer.get("ok")) && answer.get("value") instanceof String value) {
      String error = Terminal.print(FileDescriptor.out, value + "\n");
      if (error == null) return OK;
      printError("the request was executed, but the response cannot be printed: " + error);
      return EXECUTED;
    }
    if (Boolean.FALSE.equals(answer.get("ok")) && answer.get("error") instanceof String error) {
      printError(error);
      return error.equals(KvStore.NOT_FOUND) ? KEY_NOT_FOUND : DEFINITE;
    }
    printError("the request was executed, but the response is not from a key-value application: " + text);
    return EXECUTED;
  }

  private static String howToAsk(Asked asked, Arguments arguments) {
    String file = arguments.options().get("--as");
    boolean isPlain = Arguments.splitWords(arguments.words(), new ArrayList<>()).size() == arguments.words().size();
    List<String> command = new ArrayList<>(List.of("kvclient"));
    if (file != null) command.addAll(List.of("--as", file));
    command.addAll(List.of("--ask", asked.id() + ":" + asked.no()));
    if (!isPlain) command.add("--");
    String line = Stream.of(command, List.of(arguments.servers()), arguments.words())
        .flatMap(List::stream).map(KvClient::quote).collect(Collectors.joining(" "));
    return "The request may have been executed (id " + asked.id() + ", no " + asked.no()
        + "). This command returns its response, or executes it if it was not:\n  " + line;
  }

  /** Quotes an argument for a POSIX shell. */
  private static String quote(String word) {
    return word.matches("[\\w@%+=:,./-]+") ? word : "'" + word.replace("'", "'\\''") + "'";
  }
}
