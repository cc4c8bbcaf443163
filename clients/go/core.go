package paxosd

import (
	"fmt"
	"time"
)

// Maximum distance of a new request number from the oldest unanswered one. Nodes retain the last 256 of a
// session.
const numberWindow = 128

var queuedBehindOthers = problem{"overloaded", "the request was queued behind earlier requests"}

// core is the client state machine (clients/README.md, "Client"). Its methods require the loop to be locked.
type core struct {
	*loop
	servers     []server
	limits      limits
	maxInFlight int
	throttle    throttle
	credentials *credentials
	session     *Session
	isClosed    bool
	// The session has ended. No new request is sent in it, but requests in flight may still complete.
	isRetiring bool
	connection *connection
	// Detects a server that stops responding on the current connection.
	detector *failureDetector
	finder   *leaderFinder
	reads    *followerReads
	// Pins the client to one cluster, even if another cluster later listens at the configured addresses.
	clusterInfo clusterInfo
	// The number of requests submitted so far.
	enqueued uint64
	// Requests without a number, and numbered requests in the order of numbering.
	waiting, numbered []*pending
	// Helper clients, each of which resolves an unknown outcome in an earlier session.
	others  map[*core]bool
	streams map[*watchStream]bool
	// Called when no request is pending.
	onIdle func()
}

// prepare creates the components that refer to the core.
func (c *core) prepare() *core {
	c.others = map[*core]bool{}
	c.streams = map[*watchStream]bool{}
	c.finder = &leaderFinder{
		loop: c.loop, limits: c.limits, callbacks: c, credentials: c.credentials, clusterInfo: &c.clusterInfo,
		servers: c.servers, asking: map[server]*handshake{},
	}
	c.reads = newFollowerReads(c.loop, c.servers, c.limits, c.credentials, &c.clusterInfo)
	return c
}

// inItsSession returns a helper client that resumes the session of a request.
func (c *core) inItsSession(asked Asked) *core {
	other := &core{
		loop: c.loop, servers: c.servers, limits: c.limits, maxInFlight: c.maxInFlight,
		credentials: c.credentials, session: &Session{asked.ID, asked.No + 1}, clusterInfo: c.clusterInfo,
	}
	return other.prepare()
}

func (c *core) request(p *pending) {
	c.time(p, p.calls[0])
	c.enqueued++
	p.order = c.enqueued
	c.waiting = append(c.waiting, p)
	c.pump()
}

func (c *core) askAgain(asked Asked, call *Call) {
	if asked.Query {
		// A queued request has no number. With the old one, it could not be removed from the queue.
		c.request(newPending(Asked{Query: true, Entry: asked.Entry}, false, call))
		return
	}
	if c.session == nil || c.session.ID != asked.ID {
		other := c.inItsSession(asked)
		other.onIdle = func() {
			delete(c.others, other)
			other.close()
		}
		c.others[other] = true
		other.askAgain(asked, call)
		return
	}
	if known := c.findNumber(asked.No); known != nil {
		known.calls = append(known.calls, call)
		c.time(known, call)
		return
	}
	p := newPending(asked, false, call)
	p.doubt = true
	c.time(p, call)
	c.number(p, asked.No)
	c.pump()
}

// giveUp cancels a call and reports whether it was pending here.
func (c *core) giveUp(call *Call) bool {
	why := problem{codeCancelled, "the request was cancelled"}
	for _, p := range c.all() {
		if !p.isAskedBy(call) {
			continue
		}
		certainty := Definite
		if p.doubt || p.inFlight {
			certainty = Unknown
		}
		c.dismiss(p, call, certainty, why)
		return true
	}
	for other := range c.others {
		if other.giveUp(call) {
			return true
		}
	}
	return false
}

// dismiss fails one call of a request. When no call remains, the request is discarded and frees its slot.
func (c *core) dismiss(p *pending, call *Call, certainty Certainty, why problem) {
	call.settle(Answer{}, p.errorOf(certainty, why))
	p.detach(call)
	if len(p.calls) == 0 {
		c.forget(p)
		c.settled()
	}
}

func (c *core) close() {
	if c.isClosed {
		return
	}
	c.isClosed = true
	for other := range c.others {
		other.close()
	}
	c.finder.stop()
	c.reads.close()
	for w := range c.streams {
		w.close()
	}
	c.disconnect()
	c.rejectAll(problem{codeClosed, "the client was closed"})
}

func (c *core) all() []*pending {
	return append(append([]*pending(nil), c.numbered...), c.waiting...)
}

func (c *core) rejectAll(why problem) {
	for _, p := range c.all() {
		certainty := Definite
		if p.doubt {
			certainty = Unknown
		}
		c.reject(p, certainty, why)
	}
}

func (c *core) sessionID() uint64 {
	if c.session == nil {
		return 0
	}
	return c.session.ID
}

func (c *core) isWaiting() bool { return len(c.numbered)+len(c.waiting) > 0 }

func (c *core) bar(why problem) {
	c.rejectAll(why)
	c.settled()
}

// problem returns the reason why the client has no connection, or nil.
func (c *core) problem() *problem {
	if c.connection != nil {
		return nil
	}
	return c.finder.reason()
}

// time starts the timeout of a call. Each of the calls that wait for one request has its own.
func (c *core) time(p *pending, call *Call) {
	if call.until.IsZero() {
		return
	}
	call.limit = time.Until(call.until).Round(time.Millisecond)
	call.timer = c.after(call.limit, func() { c.expire(p, call, call.limit) })
}

// pump sends all requests that are ready, connecting first if necessary.
func (c *core) pump() {
	if c.isClosed {
		return
	}
	if c.throttle.hasAbandonedBacklog() {
		c.disconnect() // a node drops the queued requests of a closed connection
	}
	if c.connection == nil {
		if c.isWaiting() {
			c.finder.start(server{})
		}
		return
	}
	c.sendInOrder()
	if len(c.waiting) == 0 {
		c.throttle.queueEmptied()
	}
	c.watch()
}

// sendInOrder sends retries and then new requests. None overtakes a request that waits for its backoff.
func (c *core) sendInOrder() {
	for _, p := range c.numbered {
		if p.isPaused {
			return
		}
		if !p.inFlight {
			c.send(p)
		}
	}
	for len(c.waiting) > 0 {
		p := c.waiting[0]
		if c.throttle.shouldShed(p.calls[0]) {
			c.waiting = c.waiting[1:]
			p.reject(Definite, queuedBehindOthers)
			continue
		}
		if !c.mayNumber(p) {
			return
		}
		c.waiting = c.waiting[1:]
		c.number(p, c.session.No)
		c.send(p)
	}
}

func (c *core) mayNumber(next *pending) bool {
	if c.isRetiring || len(c.numbered) >= c.maxInFlight || c.throttle.isFull(len(c.numbered)) {
		return false
	}
	for _, p := range c.numbered {
		if !p.isOld {
			if c.session.No >= p.asked.No+numberWindow {
				return false
			}
			break
		}
	}
	if next.isLong {
		for _, p := range c.numbered {
			if p.isLong {
				return false // a ping would be queued behind a second large request
			}
		}
	}
	return true
}

func (c *core) number(p *pending, no uint64) {
	p.asked.ID, p.asked.No = c.session.ID, no
	p.isOld = no < c.session.No
	if !p.isOld {
		c.session.No = no + 1
	}
	c.numbered = append(c.numbered, p)
}

func (c *core) send(p *pending) {
	p.inFlight = true
	request := &asked{ID: p.asked.ID, No: p.asked.No, Value: literal(p.asked.Value)}
	if p.asked.Query {
		request = &asked{ID: p.asked.ID, No: p.asked.No, Noset: true, Entry: p.asked.Entry}
	}
	c.connection.send(message{Type: typeClientRequest, Request: request, Read: p.isRead})
}

// watch runs the failure detector while requests are in flight. The node may be suspended or partitioned.
func (c *core) watch() {
	if c.detector == nil {
		return
	}
	for _, p := range c.numbered {
		if p.inFlight {
			c.throttle.setBusy(true)
			c.detector.begin()
			return
		}
	}
	c.throttle.setBusy(false)
	c.detector.end()
}

func (c *core) adopt(found handshakeResult, asked uint64) {
	// Any previous connection has been unresponsive for too long.
	c.disconnect()
	connection := found.connection
	session := found.session
	if asked > 0 && session.ID != asked {
		text := fmt.Sprintf("the node assigned session %d instead of %d", session.ID, asked)
		c.loseSession(problem{"session-lost", text})
	}
	if session.No == 0 {
		session.No = 1
	}
	if c.session != nil && c.session.No > session.No {
		session.No = c.session.No
	}
	c.session = &session
	c.connection = connection
	silence := fmt.Sprintf("no response for %d ms", c.limits.silence.Milliseconds())
	c.detector = newFailureDetector(c.loop, c.limits, acts{
		ask:    func() { connection.send(ping()) },
		doubt:  func() { c.finder.start(connection.server) },
		trust:  c.finder.stop,
		giveUp: func() { c.lost(problem{codeUnreachable, silence}) },
	})
	connection.onMessage = c.take
	connection.onClosed = func(reason string) { c.lost(problem{codeUnreachable, reason}) }
	c.pump()
}

// lost drops the connection. Its requests are retried on another node.
func (c *core) lost(why problem) {
	if c.connection != nil {
		c.finder.note(c.connection.server, why)
	}
	c.disconnect()
	c.pump()
}

func (c *core) disconnect() {
	if c.detector != nil {
		c.detector.end()
	}
	c.detector = nil
	if c.connection != nil {
		c.connection.drop()
	}
	c.connection = nil
	c.throttle.disconnected()
	for _, p := range c.numbered {
		p.disconnected()
	}
}

// loseSession fails the requests that may have been executed in the lost session. The others move to the next
// session.
func (c *core) loseSession(why problem) {
	c.session = nil
	c.isRetiring = false
	var unsent []*pending
	for _, p := range append([]*pending(nil), c.numbered...) {
		if p.doubt && !p.asked.Query {
			c.reject(p, Unknown, why)
		} else {
			unsent = append(unsent, p)
		}
	}
	c.numbered = nil
	for _, p := range unsent {
		p.renumbered()
	}
	c.waiting = append(unsent, c.waiting...)
}

// settled lets other requests proceed after one has completed.
func (c *core) settled() {
	if c.isRetiring && len(c.numbered) == 0 {
		c.disconnect()
		c.session = nil
		c.isRetiring = false
	}
	if !c.isWaiting() && c.onIdle != nil {
		c.onIdle()
	}
	c.pump()
}

func (c *core) findNumber(no uint64) *pending {
	for _, p := range c.numbered {
		if p.asked.No == no {
			return p
		}
	}
	return nil
}

func (c *core) forget(p *pending) {
	p.stopRetry()
	c.numbered = without(c.numbered, p)
	if p.asked.No == 0 {
		c.waiting = without(c.waiting, p)
	}
}

func without(all []*pending, gone *pending) []*pending {
	for i, p := range all {
		if p == gone {
			return append(all[:i:i], all[i+1:]...)
		}
	}
	return all
}

func (c *core) reject(p *pending, certainty Certainty, why problem) {
	c.forget(p)
	p.reject(certainty, why)
}

func (c *core) expire(p *pending, call *Call, limit time.Duration) {
	// Without a connection, the queue shows an outage and not an overload.
	queued := 0
	if c.connection != nil {
		queued = len(c.waiting)
	}
	c.throttle.timedOut(limit, p.inFlight, queued)
	if p.doubt || p.inFlight {
		text := fmt.Sprintf("no response within %d ms", limit.Milliseconds())
		if why := c.problem(); why != nil {
			text += "; " + why.code + ": " + why.text
		}
		c.dismiss(p, call, Unknown, problem{codeTimeout, text})
	} else {
		c.dismiss(p, call, Definite, c.whyUnsent(p).after(limit))
	}
}

func (c *core) whyUnsent(p *pending) problem {
	if p.refusal != nil {
		return *p.refusal
	}
	if c.connection != nil {
		return queuedBehindOthers
	}
	if reason := c.finder.reason(); reason != nil {
		return *reason
	}
	return problem{codeUnreachable, "no server responded"}
}
