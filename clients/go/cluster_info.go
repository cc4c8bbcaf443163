package paxosd

import (
	"context"
	"net"
)

// clusterInfo is the cluster name and member addresses that a client has discovered. It is guarded by the
// loop.
type clusterInfo struct {
	// The cluster name. Empty until a node has sent one.
	cluster string
	// The latest member addresses. The configured servers may all be replaced eventually.
	members []server
	// Alternate addresses of host names. They are tried like other servers, because the first address may be
	// unroutable or accept connections without responding.
	others []further
}

type further struct{ of, at server }

// note records the current addresses of a host name.
func (m *clusterInfo) note(of server, places []server) {
	var others []further
	for _, one := range m.others {
		if one.of != of {
			others = append(others, one)
		}
	}
	for _, place := range places[1:] {
		others = append(others, further{of, place})
	}
	m.others = others
}

// redirected records the leader's IP address from a redirect, for clients that cannot resolve its host name.
func (m *clusterInfo) redirected(by *message) {
	if port, ok := readPort(by.LeaderPort); ok && by.LeaderHost != "" {
		leader := server{by.LeaderAddress, port}
		m.note(leader, []server{leader, {by.LeaderHost, port}})
	}
}

// moved records the member addresses from a handshake, a membership notification or a response.
func (m *clusterInfo) moved(by *message) {
	if by.Members != "" {
		m.members = serversIn(by.Members)
	}
}

// withMembers returns the given servers and the discovered members.
func (m *clusterInfo) withMembers(servers []server) []server {
	return together(servers, m.members)
}

// withAlternates returns the given servers, the discovered members and their alternate addresses.
func (m *clusterInfo) withAlternates(servers []server) []server {
	var others []server
	for _, one := range m.others {
		others = append(others, one.at)
	}
	return together(m.withMembers(servers), others)
}

func together(servers, others []server) []server {
	all := append([]server(nil), servers...)
	known := map[server]bool{}
	for _, server := range servers {
		known[server] = true
	}
	for _, other := range others {
		if !known[other] {
			known[other] = true
			all = append(all, other)
		}
	}
	return all
}

// addressesOf resolves a server to one or more addresses.
func addressesOf(ctx context.Context, to server) ([]server, error) {
	if net.ParseIP(to.host) != nil {
		return []server{to}, nil
	}
	found, err := net.DefaultResolver.LookupIPAddr(ctx, to.host)
	var places []server
	for _, address := range found {
		places = append(places, server{address.String(), to.port})
	}
	if err == nil && len(places) == 0 {
		return []server{to}, nil
	}
	return places, err
}
