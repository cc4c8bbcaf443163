package paxosd

import "slices"

import "time"

// pending is the state of a request from submission to response.
type pending struct {
	asked Asked
	// A read changes nothing, so its outcome is never unknown and it can be retried in any session.
	isRead bool
	// Whether the value is large.
	isLong bool
	// The waiting callers. There are several if the outcome was requested while the request was pending.
	calls []*Call
	// The position in submission order.
	order uint64
	// A retry of an earlier request, with a number below those of the current requests.
	isOld bool
	// Sent on the current connection and awaiting a response.
	inFlight bool
	// An earlier attempt may have been executed, so the rejection of a later attempt is not definite.
	doubt bool
	// The last error, reported if every attempt was rejected.
	refusal *problem
	retry   *timer
	retries int
	// Waiting for the retry backoff.
	isPaused bool
}

func newPending(asked Asked, isRead bool, call *Call) *pending {
	return &pending{asked: asked, isRead: isRead, isLong: isLong(asked.Value), calls: []*Call{call}}
}

func (p *pending) resolve(m *message) {
	p.settle(Answer{string(m.Value), m.Entry, p.asked.ID, p.asked.No}, nil)
}

func (p *pending) reject(certainty Certainty, why problem) {
	p.settle(Answer{}, p.errorOf(certainty, why))
}

func (p *pending) errorOf(certainty Certainty, why problem) *Error {
	if p.isRead && certainty == Unknown {
		certainty = Definite
	}
	return &Error{Certainty: certainty, Code: why.code, Text: why.text, Asked: p.asked}
}

func (p *pending) settle(answer Answer, err error) {
	for _, call := range p.calls {
		call.settle(answer, err)
	}
	p.calls = nil
}

func (p *pending) isAskedBy(call *Call) bool {
	return slices.Contains(p.calls, call)
}

func (p *pending) detach(call *Call) {
	var left []*Call
	for _, one := range p.calls {
		if one != call {
			left = append(left, one)
		}
	}
	p.calls = left
}

func (p *pending) refused(certainty Certainty, why problem) {
	p.inFlight = false
	p.doubt = p.doubt || certainty != Definite && !p.isRead
	p.refusal = &why
}

// disconnected records a lost connection. A request in flight may have arrived, and can be retried
// immediately on the next connection.
func (p *pending) disconnected() {
	p.doubt = p.doubt || p.inFlight && !p.isRead
	p.inFlight = false
	p.stopRetry()
}

// renumbered resets the request for a new session.
func (p *pending) renumbered() {
	p.disconnected()
	p.asked.ID, p.asked.No = 0, 0
	p.isOld, p.doubt = false, false
}

// askLater calls ready after the backoff.
func (p *pending) askLater(l *loop, ready func()) {
	p.stopRetry()
	p.isPaused = true
	p.retry = l.after(backoff(p.retries), func() {
		p.isPaused = false
		ready()
	})
	p.retries++
}

func (p *pending) stopRetry() {
	p.retry.stop()
	p.isPaused = false
}

// Call is a submitted request whose response may still be pending.
type Call struct {
	done   chan struct{}
	answer Answer
	err    error
	// The deadline, and the time that was left when the timer started.
	until time.Time
	limit time.Duration
	timer *timer
}

// Done returns a channel that is closed when the call has completed.
func (c *Call) Done() <-chan struct{} { return c.done }

// Answer waits for the call to complete and returns the same results as [Client.Request].
func (c *Call) Answer() (Answer, error) {
	<-c.done
	return c.answer, c.err
}

func (c *Call) isDone() bool {
	select {
	case <-c.done:
		return true
	default:
		return false
	}
}

// settle completes the call, at most once. The loop must be locked.
func (c *Call) settle(answer Answer, err error) {
	c.timer.stop()
	if !c.isDone() {
		c.answer, c.err = answer, err
		close(c.done)
	}
}
