package paxosd

import "time"

const (
	// The work in flight on a connection. It exceeds the second of work that the leader proposes at once.
	maxWork = 2 * time.Second
	// Enough requests to keep the slowest application busy.
	minWindow = 4
	// A new sample has the weight 1/smoothing in the moving average.
	smoothing = 8
)

// throttle keeps a client useful when it is given more requests than the cluster can execute
// (clients/README.md, "Overload"). Without it, each request would be sent just before its timeout, and
// executed after it.
type throttle struct {
	// The moving average of the time between responses while requests are in flight.
	interval time.Duration
	// The start of the current interval. Zero while no request is in flight.
	since time.Time
	// Requests that timed out in flight, and that the node may still have queued.
	abandoned int
	// The last timeout that was missed because of overload, or 0 if the queue has been empty since.
	missedTimeout time.Duration
}

// isFull reports whether this many requests are all the work that should be in flight.
func (t *throttle) isFull(requests int) bool {
	return requests >= minWindow && time.Duration(requests)*t.interval >= maxWork
}

// hasAbandonedBacklog reports whether new requests would wait too long behind abandoned ones on this
// connection.
func (t *throttle) hasAbandonedBacklog() bool { return t.isFull(t.abandoned) }

// shouldShed reports whether a queued call should fail instead of being sent.
func (t *throttle) shouldShed(call *Call) bool {
	if t.missedTimeout == 0 || call.until.IsZero() {
		return false
	}
	return time.Until(call.until) < least(call.limit, t.missedTimeout)/2
}

// setBusy records whether any request is in flight.
func (t *throttle) setBusy(isBusy bool) {
	if !isBusy {
		t.since = time.Time{}
	} else if t.since.IsZero() {
		t.since = time.Now()
	}
}

// responded records a response. A late one shows the pace too, and under overload there may be no other.
func (t *throttle) responded(isLate bool) {
	now := time.Now()
	if !t.since.IsZero() {
		t.interval += (now.Sub(t.since) - t.interval) / smoothing
		t.since = now
	}
	if isLate && t.abandoned > 0 {
		t.abandoned--
	} else {
		t.abandoned = 0
	}
}

// timedOut records a timeout. It shows overload only if the queued requests are much work, because
// the queue that an outage leaves may still drain in time.
func (t *throttle) timedOut(timeout time.Duration, wasInFlight bool, queued int) {
	if time.Duration(queued)*t.interval >= timeout/2 {
		t.missedTimeout = timeout
	}
	if wasInFlight {
		t.abandoned++
	}
}

func (t *throttle) queueEmptied() { t.missedTimeout = 0 }

func (t *throttle) disconnected() {
	t.since = time.Time{}
	t.abandoned = 0
}
