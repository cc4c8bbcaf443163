package paxosd.programs;

import java.io.FileDescriptor;
import paxosd.AppRequest;
import paxosd.Application;
import paxosd.wire.Json;

/** An application that prints every value and returns it as the response. */
public final class PrintApp {
  private static final String HELP = """
      usage: PrintApp -paxos_addr=ADDRESS -paxos_port=PORT

      Print every value of the log and return it as the response. A node runs it:
        paxosd start --data-dir DIR --app "java -cp paxosd-client.jar paxosd.programs.PrintApp"

      options:
        -V, --version  print the version
        -h, --help     print this help
      """;

  private PrintApp() {}

  public static void main(String[] args) {
    Terminal.handleHelp(args, HELP);
    Application.of(PrintApp::print).run(args);
  }

  private static String print(String value, AppRequest request) {
    String line = "entry " + request.entry() + ", client " + request.id() + ", request " + request.no() + ": ";
    String error = Terminal.print(FileDescriptor.out, line + Json.write(value) + "\n");
    if (error == null) return value;
    Terminal.print(FileDescriptor.err, "PrintApp: cannot print entry " + request.entry() + ": " + error + "\n");
    System.exit(1);
    return value;
  }
}
