package paxosd.programs;

import paxosd.Application;

/** The key-value application (clients/README.md, "Key-value application"). */
public final class KvApp {
  private static final String HELP = """
      usage: KvApp -paxos_addr=ADDRESS -paxos_port=PORT

      The key-value application of paxosd. A node runs it and says where it is:
        paxosd start --data-dir DIR --app "java -cp paxosd-client.jar paxosd.programs.KvApp"

      PAXOS_ADDR and PAXOS_PORT in the environment say it as well. KvClient puts and gets its keys.

      options:
        -V, --version  print the version
        -h, --help     print this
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
