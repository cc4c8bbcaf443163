package serve

import (
	"sync"
	"sync/atomic"
)

// reads confirms all concurrent reads with one quorum round trip, which is the cheapest linearizable read in
// these libraries.
type reads struct {
	confirm func() error
	// Serializes rounds, so that each covers many reads.
	running sync.Mutex
	mutex   sync.Mutex
	next    *round
}

type round struct {
	isTaken atomic.Bool
	done    chan struct{}
	err     error
}

func newReads(confirm func() error) *reads {
	return &reads{confirm: confirm, next: newRound()}
}

func newRound() *round {
	return &round{done: make(chan struct{})}
}

// join returns the next round to start. The caller must wait for it.
func (r *reads) join() *round {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	return r.next
}

// wait returns once the store reflects every write acknowledged before join. The first waiter runs the round.
func (r *reads) wait(joined *round) error {
	if !joined.isTaken.CompareAndSwap(false, true) {
		<-joined.done
		return joined.err
	}
	r.running.Lock()
	defer r.running.Unlock()
	r.mutex.Lock()
	r.next = newRound()
	r.mutex.Unlock()
	joined.err = r.confirm()
	close(joined.done)
	return joined.err
}
