package paxosd.programs;

import java.io.FileDescriptor;
import java.io.FileOutputStream;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.charset.CharacterCodingException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;

/** Command-line input and output in UTF-8, regardless of the default charset. */
final class Terminal {
  private static final String VERSION = "2.0.0";

  private Terminal() {}

  /** Writes text without buffering. Returns the error, or null on success or if the output is closed. */
  static String print(FileDescriptor where, String text) {
    try {
      // The descriptor is shared and must stay open.
      new FileOutputStream(where).write(text.getBytes(StandardCharsets.UTF_8));
      return null;
    } catch (IOException error) {
      String reason = String.valueOf(error.getMessage());
      // A closed pipe, as in "… | head -c 10", or a closed descriptor is not an error.
      return reason.contains("Broken pipe") || reason.contains("Bad file descriptor") ? null : reason;
    }
  }

  /**
   * Handles {@code --help} and {@code --version} for a program without other options, and exits if one is
   * given.
   */
  static void handleHelp(String[] args, String help) {
    String first = args.length == 0 ? "" : args[0];
    if (first.equals("--help") || first.equals("-h")) tell(help);
    if (first.equals("--version") || first.equals("-V")) tell(VERSION + "\n");
  }

  private static void tell(String text) {
    print(FileDescriptor.out, text);
    System.exit(0);
  }

  /**
   * Returns the arguments, read again from /proc because the JVM corrupts them in a locale other than UTF-8.
   *
   * @throws IllegalArgumentException if an argument is not UTF-8
   */
  static List<String> words(String[] args) {
    List<byte[]> words = new ArrayList<>();
    try {
      byte[] line = Files.readAllBytes(Path.of("/proc/self/cmdline"));
      for (int start = 0, end = 0; end < line.length; end++) {
        if (line[end] != 0) continue;
        words.add(Arrays.copyOfRange(line, start, end));
        start = end + 1;
      }
    } catch (IOException error) {
      return List.of(args);
    }
    if (words.size() < args.length) return List.of(args);
    return words.subList(words.size() - args.length, words.size()).stream().map(Terminal::decode).toList();
  }

  private static String decode(byte[] word) {
    try {
      return StandardCharsets.UTF_8.newDecoder().decode(ByteBuffer.wrap(word)).toString();
    } catch (CharacterCodingException error) {
      String shown = new String(word, StandardCharsets.ISO_8859_1);
      throw new IllegalArgumentException(
          "\"" + shown + "\" is not valid UTF-8: set the terminal to UTF-8, or convert it with iconv", error);
    }
  }
}
