package paxosd.wire;

import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;

/** The cluster name and member addresses that a client has discovered, shared by all its connections. */
public final class ClusterInfo {
  /**
   * The cluster name, or empty until a node has sent one. It is sent in the first message of each connection,
   * so that nodes of other clusters refuse it.
   */
  public String cluster = "";

  /** The latest member addresses. The configured servers may all be replaced eventually. */
  private List<Server> members = List.of();

  /**
   * Alternate addresses of host names. They are tried like other servers, because the first address may be
   * unroutable or accept connections without responding.
   */
  final Map<Server, List<Server>> others = new LinkedHashMap<>();

  /** Records the leader's IP address from a redirect, for clients that cannot resolve its host name. */
  void redirected(Received message) {
    Server leader = message.leader();
    if (leader == null || message.leaderHost().isEmpty()) return;
    others.put(leader, List.of(new Server(message.leaderHost(), leader.port())));
  }

  /** Records the member addresses from a handshake, a membership notification or a response. */
  void moved(Received message) {
    if (!message.members().isEmpty()) members = Server.in(message.members());
  }

  /** Returns the given servers and the discovered members. */
  public List<Server> withMembers(List<Server> servers) {
    List<Server> all = new ArrayList<>(servers);
    for (Server member : members) if (!all.contains(member)) all.add(member);
    return all;
  }

  /** Returns the given servers, the discovered members and their alternate addresses. */
  public List<Server> withAlternates(List<Server> servers) {
    List<Server> all = withMembers(servers);
    for (List<Server> found : others.values()) for (Server one : found) if (!all.contains(one)) all.add(one);
    return all;
  }
}
