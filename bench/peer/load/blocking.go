package main

import (
	"context"
	"time"
)

// blockingClient adapts a library that has one call per request. Each request in flight gets a goroutine.
type blockingClient struct {
	put        func(ctx context.Context, key, value string) error
	get        func(ctx context.Context, key string) ([]byte, error)
	disconnect func()
}

func (c blockingClient) run(j job) ([]time.Duration, error) {
	return closedLoop(j, func(ctx context.Context) error { return c.request(ctx, j) })
}

// closedLoop repeats a request until the job's end.
func closedLoop(j job, request func(context.Context) error) ([]time.Duration, error) {
	ctx, cancel := context.WithTimeout(context.Background(), max(0, time.Until(j.end))+requestTimeout)
	defer cancel()
	return concurrently(j.inFlight, func(int) (latencies []time.Duration, err error) {
		for sent := time.Now(); len(latencies) == 0 || sent.Before(j.end); {
			if err := request(ctx); err != nil {
				return nil, err
			}
			now := time.Now()
			latencies = append(latencies, now.Sub(sent))
			sent = now
		}
		return latencies, nil
	})
}

func (c blockingClient) request(ctx context.Context, j job) error {
	if !j.reads {
		return c.put(ctx, j.key, j.value)
	}
	value, err := c.get(ctx, j.key)
	if err == nil && string(value) != j.value {
		return errWrongValue
	}
	return err
}

func (c blockingClient) close() {
	c.disconnect()
}
