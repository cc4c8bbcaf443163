package paxosd

import (
	"fmt"
	"net"
	"strconv"
	"strings"

	"paxosd/internal/text"
)

// The host of a server that is given as a bare port.
const defaultHost = "127.0.0.1"

// server is the address of a node.
type server struct {
	host string
	port int
}

func (s server) String() string {
	return net.JoinHostPort(s.host, strconv.Itoa(s.port))
}

// parseServers parses comma-separated HOST:PORT or PORT items.
func parseServers(list string) ([]server, error) {
	var servers []server
	for name := range strings.SplitSeq(list, ",") {
		if name = strings.TrimSpace(name); name == "" {
			continue
		}
		found, ok := readServer(name)
		if !ok {
			const how = "%q is not a server address: use HOST:PORT or PORT, with a port from 1 to 65535"
			return nil, fmt.Errorf(how, text.WithoutSecrets(name))
		}
		servers = append(servers, found)
	}
	if len(servers) == 0 {
		return nil, fmt.Errorf("no server given: specify at least one HOST:PORT or PORT")
	}
	return servers, nil
}

// serversIn parses a member list from a node, skipping invalid items.
func serversIn(members string) []server {
	var servers []server
	for name := range strings.SplitSeq(members, ",") {
		if found, ok := readServer(name); ok {
			servers = append(servers, found)
		}
	}
	return servers
}

// readServer parses one address. An IPv6 address may be in brackets.
func readServer(name string) (server, bool) {
	host := defaultHost
	colon := strings.LastIndexByte(name, ':')
	if colon >= 0 {
		host = name[:colon]
	}
	if strings.HasPrefix(host, "[") && strings.HasSuffix(host, "]") {
		host = host[1 : len(host)-1]
	}
	port, ok := readPort(name[colon+1:])
	return server{host, port}, ok && host != ""
}

func readPort(text string) (int, bool) {
	port, err := strconv.ParseUint(text, 10, 16)
	return int(port), err == nil && port > 0 && text[0] != '+'
}
