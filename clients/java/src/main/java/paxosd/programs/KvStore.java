package paxosd.programs;

import java.io.BufferedReader;
import java.io.BufferedWriter;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import paxosd.wire.Json;

/**
 * The state machine of the key-value application. Its response texts are replicated state and must not
 * change.
 */
final class KvStore {
  static final String NOT_FOUND = "not found";

  private Map<String, String> values = new LinkedHashMap<>();

  /** Encodes a get request. */
  static String toGet(String key) {
    return Json.write(fields("op", "get", "key", key));
  }

  /** Encodes a put request. */
  static String toPut(String key, String value) {
    return Json.write(fields("op", "put", "key", key, "value", value));
  }

  private static Map<String, Object> fields(Object... pairs) {
    Map<String, Object> fields = new LinkedHashMap<>();
    for (int i = 0; i < pairs.length; i += 2) fields.put((String) pairs[i], pairs[i + 1]);
    return fields;
  }

  /** Applies one value of the log and returns the response. Never throws, whatever the input. */
  String apply(String text) {
    return answer(text, Set.of("put", "get"));
  }

  /** Handles a read. A put is rejected as an unknown operation. */
  String look(String text) {
    return answer(text, Set.of("get"));
  }

  private String answer(String text, Set<String> operations) {
    Map<String, String> request = Json.readStrings(text);
    if (request == null) return refuse("not a key-value request");
    String operation = request.getOrDefault("op", "");
    String key = request.get("key");
    if (!operations.contains(operation)) return refuse("unknown operation");
    if (key == null) return refuse("key missing");
    if (operation.equals("get")) return values.containsKey(key) ? grant(values.get(key)) : refuse(NOT_FOUND);
    String value = request.get("value");
    if (value == null) return refuse("value missing");
    values.put(key, value);
    return grant(value);
  }

  private static String grant(String value) {
    return Json.write(fields("ok", true, "value", value));
  }

  private static String refuse(String error) {
    return Json.write(fields("ok", false, "error", error));
  }

  /** Writes a snapshot with one key per line, in the format that all languages share. */
  void save(Path file) throws IOException {
    try (BufferedWriter lines = Files.newBufferedWriter(file, StandardCharsets.UTF_8)) {
      for (Map.Entry<String, String> pair : values.entrySet()) {
        lines.write(Json.write(List.of(pair.getKey(), pair.getValue())) + "\n");
      }
    }
  }

  /** Replaces the state with a snapshot written by {@link #save}. */
  void load(Path file) throws IOException {
    Map<String, String> read = new LinkedHashMap<>();
    try (BufferedReader lines = Files.newBufferedReader(file, StandardCharsets.UTF_8)) {
      for (String line = lines.readLine(); line != null; line = lines.readLine()) {
        List<?> pair = (List<?>) Json.read(line);
        read.put((String) pair.get(0), (String) pair.get(1));
      }
    }
    values = read;
  }
}
