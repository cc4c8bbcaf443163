package paxosd

import "fmt"

// handshakeResult is a connection, a redirect to a leader, or else a refusal.
type handshakeResult struct {
	connection *connection
	session    Session
	// The cluster name, or empty if the node sent none.
	cluster string
	leader  *server
	why     problem
}

func readRedirect(m *message) handshakeResult {
	if port, ok := readPort(m.LeaderPort); ok && m.LeaderAddress != "" {
		return handshakeResult{leader: &server{m.LeaderAddress, port}}
	}
	return handshakeResult{why: problem{"no-leader", "the redirect contains no leader address"}}
}

// handshake connects and opens a session. onDone is called once, unless the handshake is cancelled. An
// unreachable or unresponsive node yields the code unreachable. There is no timeout while the node responds
// to pings, because it completes the handshake once it knows a leader, or times out itself.
type handshake struct {
	// The session to resume, or 0 for a new one.
	session    uint64
	limits     limits
	onDone     func(handshakeResult)
	onAlive    func()
	connection *connection
	isAlive    bool
	question   *timer
	deadline   *timer
}

func startHandshake(l *loop, to server, own *credentials, clusterInfo *clusterInfo, session uint64, limits limits, onDone func(handshakeResult), onAlive func()) *handshake {
	h := &handshake{session: session, limits: limits, onDone: onDone, onAlive: onAlive}
	h.connection = connect(l, to, own, clusterInfo, h.take, h.unreachable)
	h.question = l.after(limits.beside, h.ask)
	h.deadline = l.after(limits.greeting, h.check)
	first := message{Type: typeClientConnectRequest, Watch: true}
	if session > 0 {
		first.Request = &asked{ID: session}
	}
	h.connection.send(first)
	return h
}

func (h *handshake) giveUp() {
	h.question.stop()
	h.deadline.stop()
	h.connection.drop()
}

func (h *handshake) settle(g handshakeResult) {
	if g.connection == nil {
		h.giveUp()
	}
	h.question.stop()
	h.deadline.stop()
	// Synchronous, so that later messages in the same chunk reach the new owner.
	h.onDone(g)
}

func (h *handshake) unreachable(text string) {
	h.settle(handshakeResult{why: problem{codeUnreachable, text}})
}

func (h *handshake) take(m *message) {
	switch {
	case m.isPong():
		h.isAlive = true
		h.onAlive()
	case m.Type == typeClientConn && m.Request.ID == 0:
		h.unreachable("ClientConn without request.id")
	case m.Type == typeClientConn:
		session := Session{m.Request.ID, m.Request.No}
		h.settle(handshakeResult{connection: h.connection, session: session, cluster: m.Cluster})
	case m.Type == typeClientRedirect:
		h.settle(readRedirect(m))
	case m.Type == typeError:
		h.settle(handshakeResult{why: h.connection.credentials.advise(readProblem(string(m.Error)))})
	}
}

func (h *handshake) ask() {
	h.connection.send(ping())
}

func (h *handshake) check() {
	if !h.isAlive {
		h.unreachable(fmt.Sprintf("no response within %d ms", h.limits.greeting.Milliseconds()))
		return
	}
	h.isAlive = false
	h.ask()
	h.deadline = h.connection.loop.after(h.limits.greeting, h.check)
}
