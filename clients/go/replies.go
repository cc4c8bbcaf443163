package paxosd

// This file handles the messages from the connected node (clients/README.md, "Client").

func (c *core) take(m *message) {
	what := answers
	if m.isPong() {
		what = pong
	}
	if c.detector != nil {
		c.detector.record(what)
	}
	if what == pong {
		return
	}
	switch m.Type {
	case typeClientResponse:
		c.answered(m)
	case typeError:
		c.refused(m)
	case typeClientRedirect:
		if to := readRedirect(m); to.leader != nil {
			c.finder.next = to.leader
		}
		c.lost(problem{codeUnreachable, "the node is no longer the leader"})
	}
}

func (c *core) answered(m *message) {
	p := c.find(m)
	c.throttle.responded(p == nil)
	if p == nil {
		return
	}
	c.finder.attempts = 0
	c.forget(p)
	p.resolve(m)
	c.settled()
}

// isForeign reports whether a message refers to another session.
func (c *core) isForeign(m *message) bool {
	return m.Request.ID > 0 && m.Request.ID != c.sessionID()
}

// find returns the request that a message refers to. A query response may carry the number of the request
// that it found.
func (c *core) find(m *message) *pending {
	if !c.isForeign(m) {
		p := c.findNumber(m.Request.No)
		if p != nil && p.inFlight && p.asked.Query == m.Request.Noset {
			return p
		}
		if !m.Request.Noset {
			return nil
		}
	}
	for _, p := range c.numbered {
		if p.inFlight && p.asked.Query && p.asked.Entry == m.Entry {
			return p
		}
	}
	return nil
}

func (c *core) refused(m *message) {
	why := readProblem(string(m.Error))
	p := c.findNumber(m.Request.No)
	if m.Request.No == 0 {
		p = c.onlyOneInFlight(why.code)
	}
	if p == nil || c.isForeign(m) {
		if m.Request.No == 0 {
			c.connectionRefused(why)
		}
		return
	}
	wasSentOnce := !p.doubt
	p.refused(certaintyOf(why.code), why)
	switch {
	case goElsewhere[why.code]:
		c.lost(why)
		return
	case askAgain[why.code]:
		p.askLater(c.loop, c.pump)
		c.watch()
		return
	case sessionOver[why.code]:
		c.isRetiring = true
	}
	// An expired session executes nothing, so a request that was sent only once can move to the next session.
	if sessionOver[why.code] && (p.isRead || wasSentOnce && why.code != "session-taken-over") {
		c.takeBack(p)
	} else {
		c.reject(p, certaintyAfter(p.doubt, why.code), why)
	}
	c.settled()
}

// takeBack requeues a request for the next session, ahead of all requests that were submitted after it.
func (c *core) takeBack(p *pending) {
	c.numbered = without(c.numbered, p)
	p.renumbered()
	place := 0
	for place < len(c.waiting) && c.waiting[place].order < p.order {
		place++
	}
	c.waiting = append(append(c.waiting[:place:place], p), c.waiting[place:]...)
}

// onlyOneInFlight attributes the error for a malformed request, which has no number, if only one request is
// in flight.
func (c *core) onlyOneInFlight(code string) *pending {
	if code != "malformed" && code != "line-too-long" && code != "value-too-large" {
		return nil
	}
	var only *pending
	for _, p := range c.numbered {
		if p.inFlight && only != nil {
			return nil
		}
		if p.inFlight {
			only = p
		}
	}
	return only
}

func (c *core) connectionRefused(why problem) {
	// If one node is known under two addresses, this client's own later handshake may have taken the session
	// over.
	isOwn := why.code == "session-taken-over" && c.finder.hasRivals()
	if c.connection != nil {
		c.finder.note(c.connection.server, why)
	}
	c.disconnect()
	if sessionOver[why.code] && !isOwn {
		c.loseSession(why)
	}
	c.pump()
}
