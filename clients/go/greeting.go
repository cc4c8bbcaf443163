package paxosd

import "fmt"

// handshakeResult is a connection, a redirect to a leader, or else a refusal.
type greeting struct {
	connection *connection
	session    Session
	// The cluster name, or empty if the node sent none.
	cluster string
	leader  *server
	why     trouble
}

func readRedirect(m *message) greeting {
	if port, ok := readPort(m.LeaderPort); ok && m.LeaderAddress != "" {
		return greeting{leader: &server{m.LeaderAddress, port}}
	}
	return greeting{why: trouble{"no-leader", "the node named no leader"}}
}

// handshake connects and opens a session. onDone is called once, unless the handshake is cancelled. An
// unreachable or unresponsive node yields the code unreachable. There is no timeout while the node responds
// to pings, because it completes the handshake once it knows a leader, or times out itself.
type hello struct {
	// The session to resume, or 0 for a new one.
	session    uint64
	limits     limits
	onDone     func(greeting)
	onAlive    func()
	connection *connection
	isAlive    bool
	question   *timer
	deadline   *timer
}

func greet(l *loop, to server, own *credentials, met *met, session uint64, limits limits, onDone func(greeting), onAlive func()) *hello {
	h := &hello{session: session, limits: limits, onDone: onDone, onAlive: onAlive}
	h.connection = connect(l, to, own, met, h.take, h.unreachable)
	h.question = l.after(limits.beside, h.ask)
	h.deadline = l.after(limits.greeting, h.check)
	first := message{Type: typeClientConnectRequest, Watch: true}
	if session > 0 {
		first.Request = &asked{ID: session}
	}
	h.connection.send(first)
	return h
}

func (h *hello) giveUp() {
	h.question.stop()
	h.deadline.stop()
	h.connection.drop()
}

func (h *hello) settle(g greeting) {
	if g.connection == nil {
		h.giveUp()
	}
	h.question.stop()
	h.deadline.stop()
	// Synchronous, so that later messages in the same chunk reach the new owner.
	h.onDone(g)
}

func (h *hello) unreachable(text string) {
	h.settle(greeting{why: trouble{codeUnreachable, text}})
}

func (h *hello) take(m *message) {
	switch {
	case m.isSignOfLife():
		h.isAlive = true
		h.onAlive()
	case m.Type == typeClientConn && m.Request.ID == 0:
		h.unreachable("ClientConn without request.id")
	case m.Type == typeClientConn:
		session := Session{m.Request.ID, m.Request.No}
		h.settle(greeting{connection: h.connection, session: session, cluster: m.Cluster})
	case m.Type == typeClientRedirect:
		h.settle(readRedirect(m))
	case m.Type == typeError:
		h.settle(greeting{why: h.connection.credentials.advise(readTrouble(string(m.Error)))})
	}
}

func (h *hello) ask() {
	h.connection.send(lifeQuestion())
}

func (h *hello) check() {
	if !h.isAlive {
		h.unreachable(fmt.Sprintf("no answer within %d ms", h.limits.greeting.Milliseconds()))
		return
	}
	h.isAlive = false
	h.ask()
	h.deadline = h.connection.loop.after(h.limits.greeting, h.check)
}
