// A node of a replicated map on hashicorp/raft (github.com/hashicorp/raft), tuned for speed. It uses
// raft-wal, the successor of raft-boltdb, which flushes once per batch instead of twice. Recent entries are
// cached, as in Consul, and are appended and applied in batches. Every write is flushed.
package main

import (
	"bytes"
	"io"
	"log"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"

	"paxosd/bench/peer/raft/serve"
)

const (
	cachedEntries = 512
	// 50% more writes than with the default of 64. 1,024 is no faster.
	batchEntries = 256
	// Pooled connections per peer.
	pooled  = 3
	timeout = 10 * time.Second
	// Retained snapshots.
	snapshots = 1
)

// machine implements the library's FSM interface.
type machine struct{ *serve.Store }

type outcome struct {
	value []byte
	err   error
}

func (m machine) Apply(entry *raft.Log) any {
	value, err := m.Store.Apply(entry.Data)
	return outcome{value, err}
}

func (m machine) ApplyBatch(entries []*raft.Log) []any {
	outcomes := make([]any, len(entries))
	for i, entry := range entries {
		if entry.Type == raft.LogCommand {
			outcomes[i] = m.Apply(entry)
		}
	}
	return outcomes
}

func (m machine) Snapshot() (raft.FSMSnapshot, error) { return snapshot{m.Copy()}, nil }

func (m machine) Restore(from io.ReadCloser) error {
	defer from.Close()
	return m.Load(from)
}

type snapshot struct{ *serve.Store }

func (s snapshot) Persist(to raft.SnapshotSink) error {
	if err := s.Save(to); err != nil {
		to.Cancel()
		return err
	}
	return to.Close()
}

func (s snapshot) Release() {}

type replica struct{ *raft.Raft }

type pending struct{ raft.ApplyFuture }

func (p pending) Wait() ([]byte, error) {
	if err := p.Error(); err != nil {
		return nil, err
	}
	done := p.Response().(outcome)
	return done.value, done.err
}

func (r *replica) Propose(command []byte) (serve.Pending, error) {
	return pending{r.Apply(bytes.Clone(command), timeout)}, nil
}

// After its first barrier, a leader has applied every write that it has acknowledged.
func (r *replica) Confirm() error { return r.VerifyLeader().Error() }

func main() {
	if err := run(serve.Arguments()); err != nil {
		log.Fatal(err)
	}
}

func run(config serve.Config) error {
	store := serve.NewStore()
	node, err := start(config, machine{store})
	if err != nil {
		return err
	}
	server := serve.New(store, &replica{node})
	go func() {
		for leads := range node.LeaderCh() {
			server.Lead(leads && node.Barrier(timeout).Error() == nil)
		}
	}()
	return server.Run(config.Listen)
}

func start(config serve.Config, machine raft.FSM) (*raft.Raft, error) {
	logger := hclog.New(&hclog.LoggerOptions{Level: hclog.Error, Output: os.Stderr})
	folder := filepath.Join(config.Folder, "wal")
	if err := os.MkdirAll(folder, 0o700); err != nil {
		return nil, err
	}
	entries, err := wal.Open(folder)
	if err != nil {
		return nil, err
	}
	cache, err := raft.NewLogCache(cachedEntries, entries)
	if err != nil {
		return nil, err
	}
	kept, err := raft.NewFileSnapshotStoreWithLogger(config.Folder, snapshots, logger)
	if err != nil {
		return nil, err
	}
	own := config.Nodes[config.ID]
	transport, err := raft.NewTCPTransportWithLogger(own, nil, pooled, timeout, logger)
	if err != nil {
		return nil, err
	}
	settings := raft.DefaultConfig()
	settings.LocalID = raft.ServerID(strconv.Itoa(config.ID))
	settings.Logger = logger
	settings.BatchApplyCh = true
	settings.MaxAppendEntries = batchEntries
	node, err := raft.NewRaft(settings, machine, cache, entries, kept, transport)
	if err != nil {
		return nil, err
	}
	var members raft.Configuration
	for i, address := range config.Nodes {
		id := raft.ServerID(strconv.Itoa(i))
		members.Servers = append(members.Servers, raft.Server{ID: id, Address: raft.ServerAddress(address)})
	}
	return node, node.BootstrapCluster(members).Error()
}
