// A node of a replicated map on dragonboat (github.com/lni/dragonboat), tuned for speed. It uses the "tan"
// log format, which its authors describe as the faster one, and proposes requests concurrently and without
// sessions. dragonboat always flushes writes.
package main

import (
	"errors"
	"fmt"
	"io"
	"log"
	"time"

	"github.com/lni/dragonboat/v4"
	"github.com/lni/dragonboat/v4/client"
	"github.com/lni/dragonboat/v4/config"
	"github.com/lni/dragonboat/v4/logger"
	"github.com/lni/dragonboat/v4/plugin/tan"
	"github.com/lni/dragonboat/v4/raftio"
	"github.com/lni/dragonboat/v4/statemachine"

	"paxosd/bench/peer/raft/serve"
)

const (
	shard = 1
	// The same heartbeat and election intervals as etcd.
	tickMs         = 100
	heartbeatTicks = 1
	electionTicks  = 10
	// Request timeout, far longer than any measured request.
	timeout = 10 * time.Second
	// Snapshots are rare, because they cost more than they save for a small map.
	snapshotEntries = 1_000_000
	keptEntries     = 10_000
)

// machine implements the library's state machine interface.
type machine struct{ *serve.Store }

func (m machine) Update(entry statemachine.Entry) (statemachine.Result, error) {
	value, err := m.Apply(entry.Cmd)
	return statemachine.Result{Data: value}, err
}

func (m machine) Lookup(any) (any, error) {
	return nil, errors.New("reads go directly to the store")
}

func (m machine) SaveSnapshot(to io.Writer, _ statemachine.ISnapshotFileCollection, _ <-chan struct{}) error {
	return m.Save(to)
}

func (m machine) RecoverFromSnapshot(from io.Reader, _ []statemachine.SnapshotFile, _ <-chan struct{}) error {
	return m.Load(from)
}

func (m machine) Close() error { return nil }

type replica struct {
	host    *dragonboat.NodeHost
	session *client.Session
}

type pending struct{ state *dragonboat.RequestState }

func (p pending) Wait() ([]byte, error) {
	result := <-p.state.ResultC()
	if !result.Completed() {
		return nil, fmt.Errorf("the request was not completed: %+v", result)
	}
	value := result.GetResult().Data
	p.state.Release()
	return value, nil
}

func (r *replica) Propose(command []byte) (serve.Pending, error) {
	state, err := r.host.Propose(r.session, command, timeout)
	return pending{state}, err
}

func (r *replica) Confirm() error {
	state, err := r.host.ReadIndex(shard, timeout)
	if err != nil {
		return err
	}
	_, err = pending{state}.Wait()
	return err
}

// listener notifies the server of leadership changes.
type listener func(leads bool)

func (l listener) LeaderUpdated(info raftio.LeaderInfo) { l(info.LeaderID == info.ReplicaID) }

func main() {
	if err := run(serve.Arguments()); err != nil {
		log.Fatal(err)
	}
}

func run(options serve.Config) error {
	for _, name := range []string{"config", "dragonboat", "grpc", "logdb", "raft", "rsm", "settings", "tan", "transport"} {
		logger.GetLogger(name).SetLevel(logger.ERROR)
	}
	store := serve.NewStore()
	self := &replica{}
	server := serve.New(store, self)
	host, err := dragonboat.NewNodeHost(config.NodeHostConfig{
		NodeHostDir:       options.Folder,
		RTTMillisecond:    tickMs,
		RaftAddress:       options.Nodes[options.ID],
		RaftEventListener: listener(server.Lead),
		Expert: config.ExpertConfig{
			LogDBFactory: tan.Factory,
			Engine:       config.GetDefaultEngineConfig(),
			LogDB:        config.GetSmallMemLogDBConfig(),
		},
	})
	if err != nil {
		return err
	}
	self.host = host
	self.session = host.GetNoOPSession(shard)
	members := map[uint64]dragonboat.Target{}
	for i, address := range options.Nodes {
		members[uint64(i+1)] = address
	}
	create := func(uint64, uint64) statemachine.IStateMachine { return machine{store} }
	if err := host.StartReplica(members, false, create, config.Config{
		ReplicaID:          uint64(options.ID + 1),
		ShardID:            shard,
		CheckQuorum:        true,
		PreVote:            true,
		HeartbeatRTT:       heartbeatTicks,
		ElectionRTT:        electionTicks,
		SnapshotEntries:    snapshotEntries,
		CompactionOverhead: keptEntries,
	}); err != nil {
		return err
	}
	return server.Run(options.Listen)
}
