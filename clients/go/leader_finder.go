package paxosd

import (
	"fmt"
	"strings"
	"time"
)

const (
	// Maximum consecutive redirects. Beyond it, the nodes are assumed to redirect in a loop and the next
	// server is tried.
	maxRedirects = 8
	// Delay before the next attempt when a redirect points to an unresponsive leader.
	electionPause = 100 * time.Millisecond
)

// leaderFinderCallbacks is implemented by the client that needs the leader.
type leaderFinderCallbacks interface {
	// sessionID returns the session to resume, or 0 for a new one.
	sessionID() uint64
	// isWaiting reports whether any request still needs a leader.
	isWaiting() bool
	// adopt is called when a node has resumed the requested session or opened a new one.
	adopt(found handshakeResult, asked uint64)
	// bar is called when every known server has denied access.
	bar(why problem)
	// loseSession is called when the session cannot be resumed.
	loseSession(why problem)
}

// leaderFinder finds the leader (clients/README.md, "Client"). It tries the servers in turn and moves on when
// one refuses. If a server does not respond within the hedge delay, the next is tried concurrently, and the
// first completed handshake wins.
type leaderFinder struct {
	loop        *loop
	limits      limits
	callbacks   leaderFinderCallbacks
	credentials *credentials
	clusterInfo *clusterInfo
	// The configured servers.
	servers []server
	// Attempts since the last response. Determines the backoff.
	attempts  int
	turn      int
	redirects int
	// The server to try first: the target of a redirect, or the node that refused the session.
	next   *server
	asking map[server]*handshake
	// The last failure of each server since the last successful connection, in order of first failure.
	failures  []failure
	isRunning bool
	// The connected but unresponsive node. It is not tried again, even if other nodes redirect to it.
	suspect server
	timer   *timer
	// Until this time, an abandoned handshake of this client may still take over its session.
	rivalsUntil time.Time
}

type failure struct {
	server server
	why    problem
}

// start starts or continues the search. suspect is the server of an existing connection that may be dead.
func (f *leaderFinder) start(suspect server) {
	if f.isRunning && f.suspect == suspect {
		return
	}
	if !f.isRunning {
		f.redirects = 0
	}
	f.isRunning = true
	f.suspect = suspect
	f.proceed(0)
}

// stop stops the search and aborts its handshakes.
func (f *leaderFinder) stop() {
	f.isRunning = false
	f.timer.stop()
	if f.asksForSession() {
		f.rivalsUntil = time.Now().Add(f.limits.greeting)
	}
	for server, hello := range f.asking {
		hello.giveUp()
		delete(f.asking, server)
	}
}

func (f *leaderFinder) note(server server, why problem) {
	for i := range f.failures {
		if f.failures[i].server == server {
			f.failures[i].why = why
			return
		}
	}
	f.failures = append(f.failures, failure{server, why})
}

// hasRivals reports whether this client may have taken over its own session by contacting one node under two
// addresses.
func (f *leaderFinder) hasRivals() bool {
	return f.asksForSession() || time.Now().Before(f.rivalsUntil)
}

func (f *leaderFinder) asksForSession() bool {
	for _, hello := range f.asking {
		if hello.session > 0 {
			return true
		}
	}
	return false
}

// reason returns why no leader was found, or nil if no attempt has failed. Errors from nodes come before
// connection failures.
func (f *leaderFinder) reason() *problem {
	var code string
	var told, silent []string
	for _, one := range f.failures {
		text := fmt.Sprintf("%s: %s", one.server, one.why.text)
		if one.why.code == codeUnreachable {
			silent = append(silent, text)
			continue
		}
		told = append(told, text)
		if code == "" {
			code = one.why.code
		}
	}
	if len(f.failures) == 0 {
		return nil
	}
	if len(told) == 0 {
		code = codeUnreachable
	}
	return &problem{code, strings.Join(append(told, silent...), "; ")}
}

// proceed tries the next server after the backoff, but no sooner than atLeast.
func (f *leaderFinder) proceed(atLeast time.Duration) {
	f.timer.stop()
	if !f.isRunning {
		return
	}
	if !f.callbacks.isWaiting() {
		f.isRunning = false
		return
	}
	wait := max(backoff(f.attempts-len(f.clusterInfo.withAlternates(f.servers))), atLeast)
	if wait > 0 {
		f.timer = f.loop.after(wait, f.ask)
	} else {
		f.ask()
	}
}

func (f *leaderFinder) ask() {
	server, ok := f.choose()
	if !ok {
		return // every server has a handshake in progress
	}
	f.attempts++
	f.timer = f.loop.after(f.limits.beside, func() { f.proceed(0) })
	session := f.callbacks.sessionID()
	onDone := func(g handshakeResult) { f.take(server, session, g) }
	onAlive := func() { f.note(server, problem{"no-leader", "the node is up but knows no leader"}) }
	f.asking[server] = startHandshake(f.loop, server, f.credentials, f.clusterInfo, session, f.limits, onDone, onAlive)
}

// choose returns the preferred server, or else the next one that has no handshake in progress.
func (f *leaderFinder) choose() (server, bool) {
	named := f.next
	f.next = nil
	if named != nil && f.isFree(*named) {
		return *named, true
	}
	servers := f.clusterInfo.withAlternates(f.servers)
	for range servers {
		server := servers[f.turn%len(servers)]
		f.turn++
		if f.isFree(server) {
			return server, true
		}
	}
	return server{}, false
}

func (f *leaderFinder) isFree(server server) bool {
	return server != f.suspect && f.asking[server] == nil
}

func (f *leaderFinder) take(server server, session uint64, g handshakeResult) {
	delete(f.asking, server)
	if g.connection != nil {
		f.stop()
		f.failures = nil
		if g.cluster != "" {
			f.clusterInfo.cluster = g.cluster
		}
		f.callbacks.adopt(g, session)
		return
	}
	if g.leader != nil {
		f.redirect(server, *g.leader)
		return
	}
	f.note(server, g.why)
	if g.why.code == codeNotAllowed && f.isBarred() {
		why := *f.reason()
		f.stop()
		// Fails the waiting requests and forgets the cluster name. A later request may be authorized, or
		// reach a replacement cluster.
		f.failures = nil
		f.clusterInfo.cluster = ""
		f.callbacks.bar(why)
		return
	}
	// While the old connection may be alive, another node cannot end the session: a deposed leader may not
	// know it.
	if session > 0 && sessionOver[g.why.code] && f.suspect.host == "" {
		f.stop()
		f.isRunning = true
		f.callbacks.loseSession(g.why)
		f.next = &server
	}
	f.proceed(0)
}

func (f *leaderFinder) isBarred() bool {
	barred := map[server]bool{}
	for _, one := range f.failures {
		barred[one.server] = one.why.code == codeNotAllowed
	}
	for _, server := range f.clusterInfo.withMembers(f.servers) {
		if !barred[server] {
			return false
		}
	}
	return true
}

func (f *leaderFinder) redirect(from, leader server) {
	f.redirects++
	if f.redirects%maxRedirects == 0 {
		f.note(from, problem{codeUnreachable, fmt.Sprintf("%d redirects in a row", f.redirects)})
		f.proceed(0)
	} else if f.isFree(leader) {
		f.next = &leader
		f.proceed(0)
	} else {
		f.proceed(electionPause) // the redirect target is unresponsive; an election may follow
	}
}
