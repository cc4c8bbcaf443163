package paxosd

import (
	"time"
)

const (
	// Maximum reads in flight: half of a node's limit per connection.
	maxReadsInFlight = 64
	// How long a failed server is skipped.
	failedPause = 5 * time.Second
)

var (
	noResponse = problem{codeUnreachable, "no server responded"}
	silent     = problem{codeUnreachable, "no response"}
)

// pendingRead is a follower read that awaits its response.
type pendingRead struct {
	message message
	timer   *timer
	// done is called once, with nil if the read must fall back to the leader.
	done func(*Answer)
}

func (w *pendingRead) finish(answer *Answer) {
	w.timer.stop()
	w.done(answer)
}

// followerReads sends reads to the first working server over a connection without a session.
type followerReads struct {
	loop        *loop
	servers     []server
	limits      limits
	credentials *credentials
	clusterInfo *clusterInfo
	connection  *connection
	lastNo      uint64
	// In submission order.
	sent, waiting []*pendingRead
	// The time until which each failed server is skipped.
	paused map[server]time.Time
	// The most recent error from a server, or else a timeout.
	refusal problem
	// The target of the last redirect, for a client that cannot open a session.
	leader   *server
	isAlone  bool
	isClosed bool
}

func newFollowerReads(l *loop, servers []server, limits limits, own *credentials, clusterInfo *clusterInfo) *followerReads {
	return &followerReads{
		loop: l, servers: servers, limits: limits, credentials: own, clusterInfo: clusterInfo,
		paused: map[server]time.Time{}, refusal: noResponse,
	}
}

// readAlone reads without a session. It tries the servers in turn until one responds or the timeout expires.
func (n *followerReads) readAlone(call *Call, value string, age time.Duration) {
	n.isAlone = true
	n.refusal = noResponse
	limit := time.Until(call.until).Round(time.Millisecond)
	rounds := 0
	var ask func()
	ask = func() {
		wait := n.limits.greeting
		isLate := false
		if !call.until.IsZero() {
			left := time.Until(call.until)
			isLate = left <= 0
			wait = least(left, wait)
		}
		if n.isClosed {
			n.refusal = problem{codeClosed, "the client was closed"}
		}
		if n.isClosed || isLate || rounds > 0 && n.refusal.code == codeNotAllowed {
			why := n.refusal
			if isLate && !n.isClosed {
				why = why.after(limit)
			}
			call.settle(Answer{}, &Error{Definite, why.code, why.text, Asked{Value: value}})
		}
		if call.isDone() {
			return
		}
		n.read(value, age, wait, func(answer *Answer) {
			if answer != nil {
				call.settle(*answer, nil)
			} else if n.choose() != nil {
				ask()
			} else {
				// Every server has failed.
				n.paused = map[server]time.Time{}
				n.loop.after(backoff(rounds), ask)
				rounds++
			}
		})
	}
	ask()
}

func (n *followerReads) read(value string, age, wait time.Duration, done func(*Answer)) {
	n.lastNo++
	ageMs := uint64(maxNumber)
	if age != Forever {
		ageMs = uint64(age.Milliseconds())
	}
	request := &asked{No: n.lastNo, Value: literal(value)}
	w := &pendingRead{message: message{Type: typeClientRequest, Request: request, Read: true, AgeMs: ageMs}, done: done}
	w.timer = n.loop.after(wait, func() { n.expire(w) })
	n.waiting = append(n.waiting, w)
	n.pump()
}

func (n *followerReads) close() {
	n.isClosed = true
	n.leave()
}

func (n *followerReads) pump() {
	for len(n.waiting) > 0 && len(n.sent) < maxReadsInFlight {
		if n.connection == nil {
			to := n.choose()
			if to == nil {
				n.leave()
				return
			}
			onClosed := func(reason string) { n.fail(problem{codeUnreachable, reason}) }
			n.connection = connect(n.loop, *to, n.credentials, n.clusterInfo, n.take, onClosed)
		}
		next := n.waiting[0]
		n.waiting = n.waiting[1:]
		n.sent = append(n.sent, next)
		n.connection.send(next.message)
	}
}

// choose returns the first server that has not failed recently, or nil.
func (n *followerReads) choose() *server {
	servers := n.servers
	if n.leader != nil {
		servers = append(servers[:len(servers):len(servers)], *n.leader)
	}
	for _, server := range n.clusterInfo.withAlternates(servers) {
		if !time.Now().Before(n.paused[server]) {
			return &server
		}
	}
	return nil
}

func (n *followerReads) take(m *message) {
	if m.Type == typeClientRedirect && n.isAlone {
		n.leader = readRedirect(m).leader
	}
	// Any other message means that this server cannot serve reads.
	if m.Type != typeClientResponse || !m.Read {
		why := readProblem(string(m.Error))
		if why.code == "" {
			why = problem{codeUnreachable, "the node does not serve reads"}
		}
		n.fail(why)
		return
	}
	for i, w := range n.sent {
		if w.message.Request.No == m.Request.No {
			n.sent = append(n.sent[:i:i], n.sent[i+1:]...)
			w.finish(&Answer{string(m.Value), m.Entry, 0, m.Request.No})
			n.pump()
			return
		}
	}
}

// expire handles a read timeout. The server counts as failed only if this is the oldest read in flight.
func (n *followerReads) expire(late *pendingRead) {
	if len(n.sent) > 0 && n.sent[0] == late {
		n.fail(silent)
		return
	}
	n.sent, n.waiting = withoutRead(n.sent, late), withoutRead(n.waiting, late)
	late.finish(nil)
}

func withoutRead(all []*pendingRead, gone *pendingRead) []*pendingRead {
	var kept []*pendingRead
	for _, w := range all {
		if w != gone {
			kept = append(kept, w)
		}
	}
	return kept
}

// fail records a failure. The server is not skipped if it only closed an idle connection.
func (n *followerReads) fail(why problem) {
	if n.connection != nil {
		server := n.connection.server
		if why != silent || n.refusal == noResponse {
			n.refusal = problem{why.code, server.String() + ": " + why.text}
		}
		if len(n.sent) > 0 {
			n.paused[server] = time.Now().Add(failedPause)
		}
	}
	n.leave()
}

// leave drops the connection. All pending reads fall back to the leader.
func (n *followerReads) leave() {
	if n.connection != nil {
		n.connection.drop()
	}
	n.connection = nil
	left := append(n.sent, n.waiting...)
	n.sent, n.waiting = nil, nil
	for _, w := range left {
		w.finish(nil)
	}
}
