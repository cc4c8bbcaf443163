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
	doubted
)

type heard int

const (
	nothing heard = iota
	life
	answers
)

// Decay factor of the ping timeout, applied at each check that finds responses.
const recovery = 0.99

// failureDetector detects an unresponsive node while requests are in flight on one connection
// (clients/README.md, "Client"). A node with a slow application still responds to pings, but a crashed or
// partitioned node does not. Time counts only while a request is pending, and accumulates across cancelled
// requests.
type vigil struct {
	loop   *loop
	limits limits
	acts   acts
	// The ping timeout. Each false suspicion doubles it.
	patience time.Duration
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

func newVigil(l *loop, limits limits, acts acts) *vigil {
	v := &vigil{loop: l, limits: limits, acts: acts, patience: limits.beside, pause: limits.beside}
	v.enter(calm)
	return v
}

// begin is called when requests are in flight.
func (v *vigil) begin() {
	if v.isWatching {
		return
	}
	v.run()
	if v.stage == doubted {
		v.acts.doubt()
	}
}

// end is called when no request is in flight.
func (v *vigil) end() {
	if !v.isWatching {
		return
	}
	v.isWatching = false
	v.timer.stop()
	v.passed = least(v.look, v.passed+time.Since(v.begun))
}

// record records a ping response or any other message from the node.
func (v *vigil) hear(what heard) {
	if v.heard != answers {
		v.heard = what
	}
	isFalseAlarm := v.stage == doubted
	isFarOff := what == answers && v.pause > v.patience
	if !isFalseAlarm && !isFarOff {
		return
	}
	if isFalseAlarm {
		v.patience = twice(v.patience)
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

func (v *vigil) run() {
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
func (v *vigil) check(passed time.Duration) func() {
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
		v.patience = time.Duration(float64(v.patience) * recovery)
		if v.patience < v.limits.beside {
			v.patience = v.limits.beside
		}
		v.pause = v.patience
	case life:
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
	v.enter(doubted)
	return v.acts.doubt
}

func (v *vigil) enter(next stage) {
	v.stage = next
	wait := map[stage]time.Duration{calm: v.pause, questioned: v.patience, doubted: Forever}[next]
	v.passed = 0
	v.look = wait
	if v.limits.silence != Forever {
		v.look = least(wait, v.limits.silence-v.silent)
	}
}
