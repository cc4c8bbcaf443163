package paxosd

import (
	"context"
	"fmt"
	"strings"
	"time"
)

const (
	// A node is pinged after this much idle time.
	quietPause = 15 * time.Second
	// No application handles reads. If one did before, it is restarting.
	codeNoReads = "not-connected"
)

// Errors that every node would return. The last means that the client has seen an entry that this log lacks:
// the cluster was replaced or restored from an older backup.
var finalCodes = map[string]bool{
	codeMalformed: true, "line-too-long": true, "value-too-large": true, "answer-too-large": true,
	"not-known-chosen": true,
}

// WatchEvent is one result of a watch.
type WatchEvent struct {
	Value string
	// Entry is the log position. The result reflects all entries below it.
	Entry uint64
	// Err is an [*Error] if the watch has failed. No result follows it.
	Err error
}

// Watch watches a read and sends each new response on the channel, which is closed when the context is done
// or the client is closed. Any node can serve a watch. A slow consumer skips to the latest response. The
// first response must arrive within [Options].Timeout.
//
// seen is the Entry of an earlier response, or 0. No response reflects an older state.
func (c *Client) Watch(ctx context.Context, value string, seen uint64) <-chan WatchEvent {
	news := make(chan WatchEvent)
	w := &watchStream{client: c, value: value, entry: seen, wake: make(chan struct{}, 1), failures: map[server]problem{}}
	go w.run(ctx, news)
	return news
}

// watchStream is a running watch with its own connection. It fails over to another server and never returns
// an older state. All methods except run require the loop to be locked.
type watchStream struct {
	client *Client
	value  string
	// The log position of the last result.
	entry uint64
	// The most recent result.
	last *WatchEvent
	// The result that the consumer has not taken yet.
	next     *WatchEvent
	isClosed bool
	wake     chan struct{}

	connection *connection
	timer      *timer
	deadline   *timer
	turn       int
	attempts   int
	// The target of the last redirect.
	named *server
	// The failure of each server since the last result, in order of occurrence.
	failures map[server]problem
	failed   []server
}

// run delivers the latest result whenever the consumer is ready.
func (w *watchStream) run(ctx context.Context, news chan<- WatchEvent) {
	core := w.client.core
	defer close(news)
	if ctx.Err() != nil {
		return
	}
	if why := validateValue(w.value); why.code != "" {
		w.next = &WatchEvent{Err: w.errorOf(why)}
	}
	core.Lock()
	w.begin()
	core.Unlock()
	defer func() {
		core.Lock()
		delete(core.streams, w)
		w.close()
		core.Unlock()
	}()
	for {
		core.Lock()
		next, isClosed := w.next, w.isClosed
		core.Unlock()
		if next == nil && isClosed {
			return
		}
		var to chan<- WatchEvent
		var told WatchEvent
		if next != nil {
			to, told = news, *next
		}
		select {
		case <-ctx.Done():
			return
		case <-w.wake:
		case to <- told:
			if told.Err != nil {
				return
			}
			core.Lock()
			if w.next == next {
				w.next = nil
			}
			core.Unlock()
		}
	}
}

func (w *watchStream) begin() {
	core := w.client.core
	if core.isClosed || w.next != nil {
		w.isClosed = true
		return
	}
	core.streams[w] = true
	limit := w.client.timeout
	w.deadline = core.after(limit, func() { w.fail(w.reason().after(limit)) })
	w.connect()
}

func (w *watchStream) notify() {
	select {
	case w.wake <- struct{}{}:
	default: // already signalled
	}
}

func (w *watchStream) close() {
	w.isClosed = true
	w.deadline.stop()
	w.drop()
	w.notify()
}

func (w *watchStream) drop() {
	w.timer.stop()
	if w.connection != nil {
		w.connection.drop()
	}
	w.connection = nil
}

func (w *watchStream) errorOf(why problem) *Error {
	return &Error{Certainty: Definite, Code: why.code, Text: why.text, Asked: Asked{Value: w.value}}
}

func (w *watchStream) fail(why problem) {
	w.next = &WatchEvent{Err: w.errorOf(why)}
	w.close()
}

func (w *watchStream) reason() problem {
	why := problem{codeUnreachable, "no server responded"}
	var texts []string
	for _, server := range w.failed {
		failure := w.failures[server]
		texts = append(texts, server.String()+": "+failure.text)
		if why.code == codeUnreachable {
			why.code = failure.code
		}
	}
	if len(texts) > 0 {
		why.text = strings.Join(texts, "; ")
	}
	return why
}

func (w *watchStream) connect() {
	core := w.client.core
	servers := core.clusterInfo.withAlternates(core.servers)
	to := servers[w.turn%len(servers)]
	if w.named != nil {
		to = *w.named
	} else {
		w.turn++
	}
	w.named = nil
	w.attempts++
	onClosed := func(reason string) { w.leave(problem{codeUnreachable, reason}) }
	w.connection = connect(core.loop, to, core.credentials, &core.clusterInfo, w.take, onClosed)
	w.ask()
	w.sendPing()
}

func (w *watchStream) ask() {
	request := &asked{No: 1, Value: literal(w.value), Entry: w.entry}
	w.connection.send(message{Type: typeClientRequest, Request: request, Read: true, Watch: true})
}

// sendPing pings the node and starts the timeout for its next message.
func (w *watchStream) sendPing() {
	core := w.client.core
	w.connection.send(ping())
	w.setTimer(core.limits.greeting, func() {
		w.leave(problem{codeUnreachable, fmt.Sprintf("no response for %d ms", core.limits.greeting.Milliseconds())})
	})
}

func (w *watchStream) setTimer(delay time.Duration, act func()) {
	w.timer.stop()
	w.timer = w.client.core.after(delay, act)
}

func (w *watchStream) take(m *message) {
	// Schedules a ping for when the connection has been idle.
	w.setTimer(quietPause, w.sendPing)
	switch {
	case m.isPong():
	case m.Type == typeClientResponse && m.Read && !m.Watch:
		w.refused(problem{"malformed", "the node does not support watches; upgrade it"})
	case m.Type == typeClientResponse && m.Read:
		w.attempts = 0
		w.failures, w.failed = map[server]problem{}, nil
		w.deliver(WatchEvent{Value: string(m.Value), Entry: m.Entry})
	case m.Type == typeClientRedirect:
		w.named = readRedirect(m).leader
		w.leave(problem{"no-leader", "the node has no application that serves reads"})
	case m.Type == typeError:
		w.refused(w.connection.credentials.advise(readProblem(string(m.Error))))
	}
}

func (w *watchStream) deliver(news WatchEvent) {
	if news.Entry < w.entry || w.last != nil && w.last.Value == news.Value {
		return
	}
	w.deadline.stop()
	w.entry, w.last, w.next = news.Entry, &news, &news
	w.notify()
}

func (w *watchStream) refused(why problem) {
	if finalCodes[why.code] || why.code == codeNoReads && w.last == nil {
		w.fail(why)
		return
	}
	w.leave(why)
	for _, server := range w.client.core.servers {
		if w.failures[server].code != codeNotAllowed {
			return
		}
	}
	w.fail(problem{codeNotAllowed, w.reason().text})
}

// leave fails over to the next server, with a backoff once all servers have failed.
func (w *watchStream) leave(why problem) {
	if w.connection == nil {
		return
	}
	server := w.connection.server
	if _, isKnown := w.failures[server]; !isKnown {
		w.failed = append(w.failed, server)
	}
	w.failures[server] = why
	w.drop()
	w.setTimer(backoff(w.attempts-len(w.client.core.servers)-1), w.connect)
}
