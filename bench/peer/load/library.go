package main

import (
	"context"
	"time"

	"paxosd"
)

// libraryClient uses paxosd's Go client, with a goroutine for each request in flight.
type libraryClient struct{ library *paxosd.Client }

func openLibrary(n node) (client, error) {
	library, err := paxosd.NewClient(n.address, &paxosd.Options{Credentials: n.credentials, IgnoreEnvironment: true})
	return libraryClient{library}, err
}

func (c libraryClient) run(j job) ([]time.Duration, error) {
	request, expected := kvExchange(j)
	send := c.library.Request
	if j.reads {
		send = c.library.Read
	}
	return closedLoop(j, func(ctx context.Context) error {
		answer, err := send(ctx, request)
		if err == nil && answer.Value != expected {
			return errWrongValue
		}
		return err
	})
}

func (c libraryClient) watch(ctx context.Context, key string) (nextEvent, error) {
	request, _ := kvExchange(job{key: key, reads: true})
	events := c.library.Watch(ctx, request, 0)
	next := func() error {
		if event, open := <-events; open {
			return event.Err
		}
		return errWatchEnded
	}
	return next, next()
}

func (c libraryClient) close() {
	c.library.Close()
}
