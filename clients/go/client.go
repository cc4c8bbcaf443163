package paxosd

import (
	"context"
	"errors"
	"fmt"
	"time"

	"paxosd/internal/text"
)

// Session is the id assigned by a node and the number of the next request.
type Session struct{ ID, No uint64 }

// Answer is the response to a request.
type Answer struct {
	// Value is the application's response, or the value itself if there is no application. For a query, it is
	// the chosen value.
	Value string
	// Entry is the log entry of the request. For a read, all entries below it had been applied.
	Entry uint64
	// ID and No are the session id and the request number.
	ID, No uint64
}

// Options configure a [Client]. The zero value of each field selects its default.
type Options struct {
	// Session resumes the session of an earlier client.
	Session *Session
	// Timeout limits a request whose context has no deadline. Default: 10 s.
	Timeout time.Duration
	// Beside is the hedge delay: if a server does not respond within it, the next is tried concurrently.
	// Default: 200 ms.
	Beside time.Duration
	// Greeting is the time for a server to respond to the handshake or a ping. Default: 2 s.
	Greeting time.Duration
	// Silence is the time after which the client leaves a node that responds to no pending request, even if
	// it responds to pings. Default: 3 s.
	Silence time.Duration
	// MaxInFlight is the maximum number of requests in flight. Default: 64.
	MaxInFlight int
	// Credentials is the path of a client file from "paxosd key client", for a cluster with a key. The client
	// then uses only TLS. Default: the environment variable PAXOSD_CLIENT.
	Credentials string
	// IgnoreEnvironment ignores PAXOSD_CLIENT.
	IgnoreEnvironment bool
}

// Client is a client of a cluster. It finds the leader, keeps one session across reconnections, and retries
// with the same request number until the timeout, so that each request is executed at most once. It is safe
// for concurrent use.
type Client struct {
	core        *core
	timeout     time.Duration
	credentials *credentials
}

// NewClient returns a client for the given servers: comma-separated HOST:PORT or PORT items, preferably all
// nodes. The first request opens the connection. It returns an error if a server address or the client file
// is invalid.
func NewClient(servers string, options *Options) (*Client, error) {
	o := Options{}
	if options != nil {
		o = *options
	}
	named, err := parseServers(servers)
	if err != nil {
		return nil, err
	}
	own, err := findCredentials(o.Credentials, o.IgnoreEnvironment)
	if err != nil {
		return nil, err
	}
	if o.MaxInFlight == 0 {
		o.MaxInFlight = 64
	}
	c := &core{
		loop: &loop{}, servers: named, maxInFlight: o.MaxInFlight, credentials: own,
		limits: limits{
			beside:   orDefault(o.Beside, 200*time.Millisecond),
			greeting: orDefault(o.Greeting, 2*time.Second),
			silence:  orDefault(o.Silence, 3*time.Second),
		},
	}
	if o.Session != nil {
		c.session = &Session{o.Session.ID, o.Session.No}
	}
	return &Client{c.prepare(), orDefault(o.Timeout, 10*time.Second), own}, nil
}

func orDefault(given, standard time.Duration) time.Duration {
	if given == 0 {
		return standard
	}
	return given
}

// Session returns the current session, which another client can resume. It is nil before the first
// connection.
func (c *Client) Session() *Session {
	c.core.Lock()
	defer c.core.Unlock()
	if c.core.session == nil {
		return nil
	}
	session := *c.core.session
	return &session
}

// Trouble returns the reason why the client has no connection, as a timeout error would report it. It is
// empty while the client is connected and before the first attempt has failed.
func (c *Client) Trouble() string {
	c.core.Lock()
	defer c.core.Unlock()
	if why := c.core.problem(); why != nil {
		return why.code + ": " + why.text
	}
	return ""
}

// Request appends a value to the log and returns the application's response. It retries until the context is
// done or, without a deadline, for [Options].Timeout. The error is an [*Error] that matches [ErrDefinite],
// [ErrUnknown] or [ErrExecuted] with [errors.Is].
func (c *Client) Request(ctx context.Context, value string) (Answer, error) {
	return c.wait(ctx, c.submit(ctx, value, c.ask(value, false)))
}

// Submit is like [Client.Request] but returns immediately. Concurrent requests are numbered and, unless a
// failure occurs, executed in call order.
func (c *Client) Submit(ctx context.Context, value string) *Call {
	call := c.submit(ctx, value, c.ask(value, false))
	if ctx.Done() != nil && !call.isDone() {
		go c.wait(ctx, call)
	}
	return call
}

// Read is like [Client.Request], for a value that changes no state. If the application handles reads, the
// value is not logged and waits for no disk write. The read is still linearizable: it reflects every request
// that completed before it. It is retried until its timeout and never has an unknown outcome.
func (c *Client) Read(ctx context.Context, value string) (Answer, error) {
	if c.credentials.readsOnly() {
		return c.ReadAnywhere(ctx, value, 0)
	}
	return c.wait(ctx, c.submit(ctx, value, c.ask(value, true)))
}

// ReadAnywhere performs a follower read: the first server whose application handles reads responds, or else
// the leader. The response is stale by at most age. With 0 the read is linearizable, and [Forever] accepts
// any state.
func (c *Client) ReadAnywhere(ctx context.Context, value string, age time.Duration) (Answer, error) {
	return c.wait(ctx, c.submit(ctx, value, func(call *Call) {
		reads := c.core.reads
		if c.credentials.readsOnly() {
			reads.readAlone(call, value, age)
			return
		}
		reads.read(value, age, c.core.limits.beside, func(answer *Answer) {
			if answer != nil {
				call.settle(*answer, nil)
			} else if !call.isDone() {
				c.ask(value, true)(call)
			}
		})
	}))
}

// Query returns the value chosen at a log entry, without changing anything. After not-known-chosen, the entry
// may still be filled later.
func (c *Client) Query(ctx context.Context, entry uint64) (Answer, error) {
	return c.AskAgain(ctx, Asked{Query: true, Entry: entry})
}

// Outcome resolves an error that matches [ErrUnknown] by retrying the request with its original id and
// number. If it was executed, the original response is returned. Otherwise it is executed now. Any other
// error is returned unchanged.
func (c *Client) Outcome(ctx context.Context, err error) (Answer, error) {
	var unknown *Error
	if !errors.As(err, &unknown) || unknown.Certainty != Unknown {
		return Answer{}, err
	}
	return c.AskAgain(ctx, unknown.Asked)
}

// AskAgain is like [Client.Outcome], for an id and number that the caller has stored. The value must be the
// original one.
func (c *Client) AskAgain(ctx context.Context, asked Asked) (Answer, error) {
	return c.wait(ctx, c.start(ctx, asked, func(call *Call) { c.core.askAgain(asked, call) }))
}

// Close closes the client. Pending requests fail with an unknown outcome if they were sent, and definitely
// otherwise.
func (c *Client) Close() {
	c.core.Lock()
	defer c.core.Unlock()
	c.core.close()
}

func (c *Client) ask(value string, isRead bool) func(*Call) {
	return func(call *Call) { c.core.request(newPending(Asked{Value: value}, isRead, call)) }
}

// validateValue returns an empty code if nodes accept the value. The client checks first, because a node may
// discard an oversized line unread.
func validateValue(value string) problem {
	if !text.Valid(value) {
		return problem{codeMalformed, "the value is not valid UTF-8; encode binary data as text, such as base64"}
	}
	if 6*len(value) > MaxValueCost && ValueCost(value) > MaxValueCost {
		const text = "the value has size %d, which exceeds the limit of %d"
		return problem{"value-too-large", fmt.Sprintf(text, ValueCost(value), MaxValueCost)}
	}
	return problem{}
}

func (c *Client) submit(ctx context.Context, value string, ask func(*Call)) *Call {
	why := validateValue(value)
	if why.code == "" {
		return c.start(ctx, Asked{Value: value}, ask)
	}
	call := &Call{done: make(chan struct{})}
	call.settle(Answer{}, &Error{Certainty: Definite, Code: why.code, Text: why.text, Asked: Asked{Value: value}})
	return call
}

// start begins a call that is limited by the context's deadline or else by the client's timeout.
func (c *Client) start(ctx context.Context, asked Asked, ask func(*Call)) *Call {
	call := &Call{done: make(chan struct{})}
	if until, ok := ctx.Deadline(); ok {
		call.until = until
	} else if c.timeout != Forever {
		call.until = time.Now().Add(c.timeout)
	}
	c.core.Lock()
	defer c.core.Unlock()
	if c.core.isClosed {
		certainty := Definite
		if asked.No > 0 {
			certainty = Unknown
		}
		call.settle(Answer{}, &Error{Certainty: certainty, Code: codeClosed, Text: "the client was closed", Asked: asked})
	} else if err := c.contextError(ctx, asked); err != nil {
		call.settle(Answer{}, err)
	} else {
		ask(call)
	}
	return call
}

// contextError returns the error of a call whose context is done before anything is sent, or else nil. The
// loop must be locked.
func (c *Client) contextError(ctx context.Context, asked Asked) error {
	certainty := Definite
	if asked.No > 0 && !asked.Query {
		certainty = Unknown // the original attempt may have been executed
	}
	// ctx.Err() lags behind the deadline until the context's timer has fired.
	until, hasDeadline := ctx.Deadline()
	var why problem
	switch err := ctx.Err(); {
	case err != nil && !(hasDeadline && errors.Is(err, context.DeadlineExceeded)):
		why = problem{codeCancelled, "the request was cancelled"}
	case !hasDeadline || time.Now().Before(until):
		return nil
	case certainty == Definite && c.core.connection == nil:
		why = c.core.whyUnsent(&pending{}).after(0)
	default:
		why = problem{codeTimeout, "the context's deadline had passed before the call"}
	}
	return &Error{Certainty: certainty, Code: why.code, Text: why.text, Asked: asked}
}

// wait cancels the call when its context is cancelled. Deadlines are left to the call's own timer, which
// reads pending input first.
func (c *Client) wait(ctx context.Context, call *Call) (Answer, error) {
	select {
	case <-call.done:
		return call.Answer()
	case <-ctx.Done():
	}
	if _, hasDeadline := ctx.Deadline(); !hasDeadline || !errors.Is(ctx.Err(), context.DeadlineExceeded) {
		c.core.Lock()
		if !c.core.giveUp(call) {
			call.settle(Answer{}, &Error{Certainty: Definite, Code: codeCancelled, Text: "the request was cancelled", Asked: Asked{}})
		}
		c.core.Unlock()
	}
	return call.Answer()
}
