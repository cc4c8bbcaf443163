package paxosd

import "time"

// limits are the timeouts for unresponsive nodes.
type limits struct{ beside, greeting, silence time.Duration }

// acts are the reactions to a node that is unresponsive while requests are pending.
type acts struct {
	// ask pings the node.
	ask func()
	// doubt tries other servers concurrently after the ping has timed out.
	doubt func()
	// trust is called when the suspected node has responded.
	trust func()
	// giveUp is called when no request has received a response for too long, whether or not pings did.
	giveUp func()
}

type stage int

const (
	calm stage = iota
	questioned
	suspect
)

type heard int

const (
	nothing heard = iota
	pong
	answers
)

// Decay factor of the ping timeout, applied at each check that finds responses.
const recovery = 0.99

// failureDetector detects an unresponsive node while requests are in flight on one connection
// (clients/README.md, "Client"). A node with a slow application still responds to pings, but a crashed or
// partitioned node does not. Time counts only while a request is pending, and accumulates across cancelled
// requests.
type failureDetector struct {
	loop   *loop
	limits limits
	acts   acts
	// The ping timeout. Each false suspicion doubles it.
	pingTimeout time.Duration
	// The idle time before a ping. It doubles each time a ping succeeds while requests get no response.
	pause time.Duration
	// Time since the last response.
	silent time.Duration
	stage  stage
	heard  heard
	// The current check interval and its elapsed part.
	look, passed time.Duration
	begun        time.Time
	isWatching   bool
	timer        *timer
}

func newFailureDetector(l *loop, limits limits, acts acts) *failureDetector {
	v := &failureDetector{loop: l, limits: limits, acts: acts, pingTimeout: limits.beside, pause: limits.beside}
	v.enter(calm)
	return v
}

// begin is called when requests are in flight.
func (v *failureDetector) begin() {
	if v.isWatching {
		return
	}
	v.run()
	if v.stage == suspect {
		v.acts.doubt()
	}
}

// end is called when no request is in flight.
func (v *failureDetector) end() {
	if !v.isWatching {
		return
	}
	v.isWatching = false
	v.timer.stop()
	v.passed = least(v.look, v.passed+time.Since(v.begun))
}

// record records a ping response or any other message from the node.
func (v *failureDetector) record(what heard) {
	if v.heard != answers {
		v.heard = what
	}
	isFalseAlarm := v.stage == suspect
	isFarOff := what == answers && v.pause > v.pingTimeout
	if !isFalseAlarm && !isFarOff {
		return
	}
	if isFalseAlarm {
		v.pingTimeout = twice(v.pingTimeout)
	}
	wasWatching := v.isWatching
	v.end()
	v.check(v.passed)
	if wasWatching {
		v.run()
	}
	if isFalseAlarm {
		v.acts.trust()
	}
}

func (v *failureDetector) run() {
	v.isWatching = true
	v.begun = time.Now()
	wait := v.look
	if wait != Forever {
		wait -= v.passed
	}
	v.timer = v.loop.after(wait, func() {
		v.isWatching = false
		act := v.check(v.look)
		if v.silent < v.limits.silence {
			v.run()
		}
		if act != nil {
			act()
		}
	})
}

// check evaluates the input since the last check and returns the action to take.
func (v *failureDetector) check(passed time.Duration) func() {
	heard, stage := v.heard, v.stage
	v.heard = nothing
	v.silent += passed
	if heard == answers {
		v.silent = 0
	}
	if v.silent >= v.limits.silence {
		return v.acts.giveUp
	}
	switch heard {
	case answers:
		v.pingTimeout = max(time.Duration(float64(v.pingTimeout)*recovery), v.limits.beside)
		v.pause = v.pingTimeout
	case pong:
		v.pause = twice(v.pause)
	}
	if heard != nothing {
		v.enter(calm)
		return nil
	}
	if stage == calm {
		v.enter(questioned)
		return v.acts.ask
	}
	v.enter(suspect)
	return v.acts.doubt
}

func (v *failureDetector) enter(next stage) {
	v.stage = next
	wait := map[stage]time.Duration{calm: v.pause, questioned: v.pingTimeout, suspect: Forever}[next]
	v.passed = 0
	v.look = wait
	if v.limits.silence != Forever {
		v.look = least(wait, v.limits.silence-v.silent)
	}
}
