package main

import (
	"context"

	etcd "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

func connectEtcd(address string) (*etcd.Client, error) {
	return etcd.New(etcd.Config{Endpoints: []string{address}, Logger: zap.NewNop()})
}

func etcdLeads(_ int, address string) bool {
	c, err := connectEtcd(address)
	if err != nil {
		return false
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(context.Background(), probeTimeout)
	defer cancel()
	status, err := c.Status(ctx, address)
	return err == nil && status.Leader == status.Header.MemberId
}

// Gets are linearizable by default.
func openEtcd(n node) (client, error) {
	c, err := connectEtcd(n.address)
	if err != nil {
		return nil, err
	}
	requests := blockingClient{
		put: func(ctx context.Context, key, value string) error {
			_, err := c.Put(ctx, key, value)
			return err
		},
		get: func(ctx context.Context, key string) ([]byte, error) {
			found, err := c.Get(ctx, key)
			if err != nil || len(found.Kvs) == 0 {
				return nil, err
			}
			return found.Kvs[0].Value, nil
		},
		disconnect: func() { c.Close() },
	}
	return etcdClient{requests, c}, nil
}

type etcdClient struct {
	blockingClient
	library *etcd.Client
}

func (c etcdClient) watch(ctx context.Context, key string) (nextEvent, error) {
	events := c.library.Watch(ctx, key, etcd.WithCreatedNotify())
	next := func() error {
		if event, open := <-events; open {
			return event.Err()
		}
		return errWatchEnded
	}
	return next, next()
}
