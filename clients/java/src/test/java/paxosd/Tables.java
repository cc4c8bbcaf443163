package paxosd;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import paxosd.wire.Json;
import paxosd.wire.ProtocolException;
import paxosd.wire.Server;

/**
 * Applies the function named on the command line to each JSON string on standard input, so that tests can
 * compare the results with other languages.
 */
public final class Tables {
  private Tables() {}

  public static void main(String[] args) throws IOException {
    PrintStream output = new PrintStream(System.out, false, StandardCharsets.UTF_8);
    BufferedReader lines = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
    for (String line = lines.readLine(); line != null; line = lines.readLine()) {
      output.println(Json.write(answer(args[0], (String) Json.read(line))));
    }
    output.flush();
  }

  private static Object answer(String what, String text) {
    return switch (what) {
      case "certainty" -> Certainty.of(text).name().toLowerCase(Locale.ROOT);
      case "cost" -> Client.costOf(text);
      case "servers" -> servers(text);
      case "json" -> json(text);
      default -> throw new IllegalArgumentException(what);
    };
  }

  private static List<Object> servers(String text) {
    List<Object> found = new ArrayList<>();
    for (Server server : Server.in(text)) found.add(List.of(server.host(), server.port()));
    return found;
  }

  /** Returns the parsed value in a list, or an empty list if the text is not JSON. */
  private static List<Object> json(String text) {
    try {
      List<Object> found = new ArrayList<>();
      found.add(Json.read(text));
      return found;
    } catch (ProtocolException error) {
      return List.of();
    }
  }
}
