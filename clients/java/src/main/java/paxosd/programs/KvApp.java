package paxosd.programs;

import paxosd.Application;

/** The key-value application (clients/README.md, "Key-value application"). */
public final class KvApp {
  private static final String HELP = """
      usage: KvApp -paxos_addr=ADDRESS -paxos_port=PORT

      The key-value application of paxosd. A node runs it and passes its own address:
        paxosd start --data-dir DIR --app "java -cp paxosd-client.jar paxosd.programs.KvApp"

      PAXOS_ADDR and PAXOS_PORT can provide the address instead. KvClient puts and gets its keys.

      options:
        -V, --version  print the version
        -h, --help     print this help
      """;

  private KvApp() {}

  public static void main(String[] args) {
    Terminal.handleHelp(args, HELP);
    KvStore store = new KvStore();
    Application.of((value, request) -> store.apply(value))
        .reads((value, request) -> store.look(value))
        .keepsState(store::save, store::load)
        .run(args);
  }
}
