package paxosd.wire;

import java.util.ArrayList;
import java.util.List;

/** The address of a node. An IPv6 host has no brackets. */
public record Server(String host, int port) {
  private static final String DEFAULT_HOST = "127.0.0.1";
  private static final int MAX_PORT = 65_535;

  /** Parses comma-separated {@code HOST:PORT} or {@code PORT} items. */
  public static List<Server> parseAll(String servers) {
    List<Server> all = new ArrayList<>();
    for (String name : servers.split(",")) if (!name.isBlank()) all.add(parse(name.strip()));
    if (all.isEmpty()) {
      throw new IllegalArgumentException("no server given: specify at least one HOST:PORT or PORT");
    }
    return all;
  }

  /** Parses a member list from a node, skipping invalid items. */
  public static List<Server> in(String members) {
    List<Server> all = new ArrayList<>();
    for (String name : members.split(",")) {
      Server server = read(name);
      if (server != null) all.add(server);
    }
    return all;
  }

  /** Parses one {@code HOST:PORT} or {@code PORT}. */
  public static Server parse(String name) {
    Server server = read(name);
    if (server != null) return server;
    String how = "\" is not a server address: use HOST:PORT or PORT, with a port from 1 to 65535";
    throw new IllegalArgumentException('"' + Secrets.without(name) + how);
  }

  private static Server read(String name) {
    int colon = name.lastIndexOf(':');
    String host = colon < 0 ? DEFAULT_HOST : name.substring(0, colon);
    if (host.startsWith("[") && host.endsWith("]")) host = host.substring(1, host.length() - 1);
    return find(host, name.substring(colon + 1));
  }

  /** Returns the server with this host and port, or null if either is invalid. */
  public static Server find(String host, String port) {
    if (host.isEmpty() || !port.matches("[0-9]{1,5}")) return null;
    int number = Integer.parseInt(port);
    return number >= 1 && number <= MAX_PORT ? new Server(host, number) : null;
  }

  /** Formats the address as {@code HOST:PORT}. */
  @Override
  public String toString() {
    return (host.contains(":") ? "[" + host + "]" : host) + ":" + port;
  }
}
