package paxosd

import (
	"math"
	"math/rand"
	"sync"
	"time"
)

// Forever is an infinite duration, for the fields of [Options].
const Forever = time.Duration(math.MaxInt64)

// A timer that fires this late indicates that the process was suspended or starved of CPU.
const lateness = 5 * time.Millisecond

// The time for such a process to read pending input before it reports a timeout.
const grace = 20 * time.Millisecond

// loop serializes the calls, messages and timers of a client. No code blocks while holding the lock.
type loop struct{ sync.Mutex }

// timer is a scheduled action. A nil timer never fires.
type timer struct {
	platform *time.Timer
	stopped  bool
}

// after runs act once after the delay, unless the timer is stopped first.
func (l *loop) after(delay time.Duration, act func()) *timer {
	if delay == Forever {
		return nil
	}
	t := &timer{}
	due := time.Now().Add(delay)
	isSecond := false
	t.platform = time.AfterFunc(delay, func() {
		l.Lock()
		defer l.Unlock()
		if t.stopped {
			return
		}
		if !isSecond && time.Since(due) > lateness {
			isSecond = true
			t.platform.Reset(grace)
			return
		}
		act()
	})
	return t
}

func (t *timer) stop() {
	if t != nil {
		t.stopped = true
		t.platform.Stop()
	}
}

// twice doubles a delay without overflow.
func twice(delay time.Duration) time.Duration {
	if delay > Forever/2 {
		return Forever
	}
	return 2 * delay
}

func least(a, b time.Duration) time.Duration {
	if a < b {
		return a
	}
	return b
}

const (
	firstBackoff = 10 * time.Millisecond
	// Short compared to an election, long compared to a round trip.
	longestBackoff = 200 * time.Millisecond
)

// backoff returns the delay after the given number of failed attempts, or 0 if that is negative. The backoff
// is exponential and capped. Half of it is jitter, so that clients that lost the same node do not reconnect
// simultaneously.
func backoff(attempts int) time.Duration {
	if attempts < 0 {
		return 0
	}
	wait := longestBackoff
	if attempts < 5 {
		wait = least(wait, firstBackoff<<attempts)
	}
	return time.Duration(float64(wait) * (0.5 + rand.Float64()/2))
}
