package main

import (
	"context"
	"fmt"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// bucket is the stream of a key-value store. Unlike the default, it allows no direct gets, which any replica
// may serve. The stream's leader then serves all reads, but without a quorum round trip.
var bucket = jetstream.StreamConfig{
	Name:              "KV_bench",
	Subjects:          []string{"$KV.bench.>"},
	Replicas:          3,
	MaxMsgsPerSubject: 1,
	Storage:           jetstream.FileStorage,
	Discard:           jetstream.DiscardNew,
	AllowRollup:       true,
	DenyDelete:        true,
}

func connectNats(address string) (jetstream.JetStream, error) {
	connection, err := nats.Connect(address, nats.NoReconnect())
	if err != nil {
		return nil, err
	}
	return jetstream.New(connection)
}

// natsLeads also creates the bucket. The servers are named n0, n1 and n2.
func natsLeads(index int, address string) bool {
	streams, err := connectNats(address)
	if err != nil {
		return false
	}
	defer streams.Conn().Close()
	ctx, cancel := context.WithTimeout(context.Background(), probeTimeout)
	defer cancel()
	stream, err := streams.Stream(ctx, bucket.Name)
	if err != nil {
		stream, err = streams.CreateStream(ctx, bucket)
	}
	if err != nil {
		return false
	}
	cluster := stream.CachedInfo().Cluster
	return cluster != nil && cluster.Leader == fmt.Sprintf("n%d", index)
}

func openNats(n node) (client, error) {
	streams, err := connectNats(n.address)
	if err != nil {
		return nil, err
	}
	store, err := streams.KeyValue(context.Background(), "bench")
	if err != nil {
		streams.Conn().Close()
		return nil, err
	}
	return blockingClient{
		put: func(ctx context.Context, key, value string) error {
			_, err := store.PutString(ctx, key, value)
			return err
		},
		get: func(ctx context.Context, key string) ([]byte, error) {
			found, err := store.Get(ctx, key)
			if err != nil {
				return nil, err
			}
			return found.Value(), nil
		},
		disconnect: streams.Conn().Close,
	}, nil
}
