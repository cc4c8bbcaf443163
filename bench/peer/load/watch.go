package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"
)

// nextEvent waits for the next change of a watched key.
type nextEvent func() error

type watcher interface {
	// watch returns when every later change of the key will cause an event. The watch ends with the context.
	watch(ctx context.Context, key string) (nextEvent, error)
}

var errWatchEnded = errors.New("a watch has ended")

// runWatches writes one key, and waits until every watcher has received the change before the next write.
func (p *pool) runWatches(t turn, j job) (result, error) {
	duration := time.Duration(t.Ms) * time.Millisecond
	ctx, cancel := context.WithTimeout(context.Background(), duration+requestTimeout)
	defer cancel()
	watches := make([]nextEvent, t.Watchers)
	for i := range watches {
		opened, err := protocols[t.Protocol].open(node{p.leader, t.Credentials})
		if err != nil {
			return result{}, err
		}
		defer opened.close()
		watching, ok := opened.(watcher)
		if !ok {
			return result{}, fmt.Errorf("the protocol %s has no watches", t.Protocol)
		}
		if watches[i], err = watching.watch(ctx, j.key); err != nil {
			return result{}, err
		}
	}
	delete(p.stored, j.key)
	var latencies []time.Duration
	start := time.Now()
	for change := 0; change == 0 || time.Since(start) < duration; change++ {
		sent := time.Now()
		if _, err := p.clients[0].run(job{key: j.key, value: j.value + strconv.Itoa(change), inFlight: 1}); err != nil {
			return result{}, err
		}
		for _, next := range watches {
			if err := next(); err != nil {
				return result{}, err
			}
			latencies = append(latencies, time.Since(sent))
		}
	}
	return p.summary(latencies, time.Since(start)), nil
}
