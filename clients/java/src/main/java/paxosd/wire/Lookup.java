package paxosd.wire;

import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.UnknownHostException;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Consumer;
import java.util.regex.Pattern;

/**
 * Resolves host names on daemon threads, so that an unresponsive name server blocks no caller. Concurrent
 * lookups of a name are merged, because a lookup cannot be cancelled.
 */
final class Lookup {
  private static final Pattern NUMERIC = Pattern.compile("[0-9.]+|.*:.*");

  /** The callbacks that wait for each pending lookup. */
  private static final Map<String, List<Consumer<InetAddress[]>>> IN_PROGRESS = new HashMap<>();

  private Lookup() {}

  /**
   * Resolves a server to a possibly empty list of addresses. {@code found} may be called synchronously or on
   * another thread.
   */
  static void find(Server server, Consumer<List<InetSocketAddress>> found) {
    Consumer<InetAddress[]> take = addresses -> {
      List<InetSocketAddress> places = new ArrayList<>();
      for (InetAddress address : addresses) places.add(new InetSocketAddress(address, server.port()));
      found.accept(places);
    };
    if (NUMERIC.matcher(server.host()).matches()) {
      take.accept(ask(server.host()));
      return;
    }
    synchronized (IN_PROGRESS) {
      List<Consumer<InetAddress[]>> waiting = IN_PROGRESS.computeIfAbsent(server.host(), name -> new ArrayList<>());
      waiting.add(take);
      if (waiting.size() > 1) return;
    }
    Thread thread = new Thread(() -> settle(server.host()), "paxosd-lookup");
    thread.setDaemon(true);
    thread.start();
  }

  private static void settle(String name) {
    InetAddress[] addresses = ask(name);
    List<Consumer<InetAddress[]>> waiting;
    synchronized (IN_PROGRESS) {
      waiting = IN_PROGRESS.remove(name);
    }
    for (Consumer<InetAddress[]> take : waiting) take.accept(addresses);
  }

  private static InetAddress[] ask(String name) {
    try {
      return InetAddress.getAllByName(name);
    } catch (UnknownHostException error) {
      return new InetAddress[0];
    }
  }
}
