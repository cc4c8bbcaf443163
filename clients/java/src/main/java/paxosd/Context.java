package paxosd;

import java.util.List;
import paxosd.wire.Credentials;
import paxosd.wire.Loop;
import paxosd.wire.ClusterInfo;
import paxosd.wire.Server;

/**
 * State shared by all components of one client.
 *
 * @param servers the configured servers
 * @param credentials the client file, or null
 * @param clusterInfo pins the client to one cluster, even if another later listens at the configured
 * addresses
 */
record Context(Loop loop, List<Server> servers, Limits limits, Credentials credentials, ClusterInfo clusterInfo) {}
