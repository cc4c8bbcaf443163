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

/**
 * What programs are told by their command line, and what they print; all of it is UTF-8, whatever the
 * platform takes for usual.
 */
final class Terminal {
  private static final String VERSION = "0.4.0";

  private Terminal() {}

  /**
   * Writes text and waits until it has left. Returns what went wrong; null if nothing did, or if nobody wants
   * it.
   */
  static String print(FileDescriptor where, String text) {
    try {
      // Not closed: others may print there.
      new FileOutputStream(where).write(text.getBytes(StandardCharsets.UTF_8));
      return null;
    } catch (IOException error) {
      String reason = String.valueOf(error.getMessage());
      // Who has left, as in "… | head -c 10", has read enough; and who has closed it wanted nothing.
      return reason.contains("Broken pipe") || reason.contains("Bad file descriptor") ? null : reason;
    }
  }

  /** Answers {@code --help} and {@code --version} of a program that takes nothing else, and ends it. */
  static void tellAbout(String[] args, String help) {
    String first = args.length == 0 ? "" : args[0];
    if (first.equals("--help") || first.equals("-h")) tell(help);
    if (first.equals("--version") || first.equals("-V")) tell(VERSION + "\n");
  }

  private static void tell(String text) {
    print(FileDescriptor.out, text);
    System.exit(0);
  }

  /**
   * The words of the command line. The platform's own are damaged where it isn't set to UTF-8, so they are
   * read again from the system.
   *
   * @throws IllegalArgumentException if one isn't UTF-8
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
          "\"" + shown + "\" isn't UTF-8: set the terminal to UTF-8, or convert it with iconv", error);
    }
  }
}
