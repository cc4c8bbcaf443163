package main

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"time"

	"github.com/go-zookeeper/zk"
)

// sessionTimeout is long, so that idle sessions send few pings during the turns of other systems.
const sessionTimeout = 120 * time.Second

func zooKeeperLeads(_ int, address string) bool {
	connection, err := net.Dial("tcp", address)
	if err != nil {
		return false
	}
	defer connection.Close()
	connection.SetDeadline(time.Now().Add(probeTimeout))
	if _, err := connection.Write([]byte("srvr")); err != nil {
		return false
	}
	status, _ := io.ReadAll(connection)
	return bytes.Contains(status, []byte("Mode: leader"))
}

// A read is a sync followed by a get, which is ZooKeeper's strongest read. It is not linearizable, because
// the leader completes a sync without a quorum round trip.
func openZooKeeper(n node) (client, error) {
	c, _, err := zk.Connect([]string{n.address}, sessionTimeout, zk.WithLogInfo(false))
	if err != nil {
		return nil, err
	}
	return blockingClient{
		put: func(_ context.Context, key, value string) error {
			_, err := c.Set("/"+key, []byte(value), -1)
			if errors.Is(err, zk.ErrNoNode) {
				_, err = c.Create("/"+key, []byte(value), 0, zk.WorldACL(zk.PermAll))
			}
			return err
		},
		get: func(_ context.Context, key string) ([]byte, error) {
			if _, err := c.Sync("/" + key); err != nil {
				return nil, err
			}
			value, _, err := c.Get("/" + key)
			return value, err
		},
		disconnect: c.Close,
	}, nil
}
