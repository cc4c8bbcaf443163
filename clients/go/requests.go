package paxosd

import (
	"encoding/json"
	"fmt"
	"os"
	"strconv"
	"time"

	"paxosd/internal/text"
)

// AppRequest is the metadata of a value: the client's session id, the request number and the log entry.
type AppRequest struct{ ID, No, Entry uint64 }

// TimedRequest is the request of a [TimedApp]. It can schedule alarms and calls, which are discarded if the
// handler returns an [AppError].
type TimedRequest struct {
	AppRequest
	// Time is the time at which the value was logged, in UTC. It is the same on every node and in every
	// replay, and never decreases. For a read, it is the current time.
	Time time.Time
	// For a call result in [TimedApp.Later], Called is the call's name, Outcome is "done", "refused" or
	// "unknown", and Answer is its output.
	Called, Outcome, Answer string

	actions *pendingActions
}

// Later schedules an alarm that passes value to [TimedApp.Later] at the given time, or immediately if that is
// in the past. An existing alarm with the same value is rescheduled. The zero time cancels it.
func (r TimedRequest) Later(value string, at time.Time) {
	action := alarm{literal(value), milliseconds(at)}
	// Alarms are sent as json.Marshal encodes them, with HTML escapes.
	encoded, _ := json.Marshal(action) // every field can be encoded
	r.actions.reserve(value, len(encoded)+1)
	r.actions.later = append(r.actions.later, action)
}

// Call makes the leader perform the call configured by --call NAME=… with value. [TimedApp.Later] receives
// the result. After until, the outcome is "unknown". The zero time sets no limit.
func (r TimedRequest) Call(name, value string, until time.Time) {
	action := outboundCall{literal(name), literal(value), milliseconds(until)}
	r.actions.reserve(value, len(encodeLine(action)))
	r.actions.call = append(r.actions.call, action)
}

func requestOf(m *message) TimedRequest {
	request := TimedRequest{AppRequest: AppRequest{m.Request.ID, m.Request.No, m.Entry}}
	if m.TimeMs > 0 {
		request.Time = time.UnixMilli(int64(m.TimeMs)).UTC()
	}
	request.Called, request.Outcome, request.Answer = string(m.Called), m.Outcome, string(m.Answer)
	return request
}

// A node rejects a response with more alarms and calls, or with a longer line.
const maxActions = 256

// The rest of the line is for the other fields, and for an error in place of the value.
var maxActionBytes = lineLimit() - 512

// lineLimit returns the node's line limit: PAXOS_MAX_LINE_BYTES if it is a positive integer, or else the default.
func lineLimit() int {
	if limit, err := strconv.Atoi(os.Getenv("PAXOS_MAX_LINE_BYTES")); err == nil && limit > 0 {
		return limit
	}
	return 1310720
}

// errActionLimit is the panic of an alarm or call that does not fit into the response. If the handler does
// not recover, the request fails and its earlier alarms and calls remain in effect.
var errActionLimit = fmt.Errorf("one response can have at most %d alarms and calls, of %d bytes together with its value", maxActions, maxActionBytes)

// errValueLimit is the same for a value that exceeds [MaxValueCost].
var errValueLimit = fmt.Errorf("the value of an alarm or call can have a size of at most %d", MaxValueCost)

type alarm struct {
	Value literal `json:"value,omitempty"`
	AtMs  int64   `json:"at_ms,omitempty"`
}

type outboundCall struct {
	Name    literal `json:"name,omitempty"`
	Value   literal `json:"value,omitempty"`
	UntilMs int64   `json:"until_ms,omitempty"`
}

// pendingActions are the alarms and calls that an application requested while handling one value.
type pendingActions struct {
	later []alarm
	call  []outboundCall
	bytes int
	// The response has been sent, so later alarms and calls would be lost.
	isOver bool
}

// reserve counts an alarm or call against the limits. size is its length on the wire, with a separator.
func (w *pendingActions) reserve(value string, size int) {
	if w == nil || w.isOver {
		panic("Later and Call require a TimedApp and are allowed only while a value is handled, not in a read or afterwards")
	}
	if 6*len(value) > MaxValueCost && ValueCost(value) > MaxValueCost {
		panic(errValueLimit)
	}
	if len(w.later)+len(w.call) == maxActions || w.bytes+size > maxActionBytes {
		panic(errActionLimit)
	}
	w.bytes += size
}

// milliseconds converts a time for the wire, rounding up so that nothing fires early. Only the zero time
// yields 0, which means no time.
func milliseconds(at time.Time) int64 {
	switch {
	case at.IsZero():
		return 0
	case at.Before(time.UnixMilli(1)):
		return 1
	case at.After(time.UnixMilli(maxNumber)):
		return maxNumber // effectively never
	}
	return at.Add(time.Millisecond - 1).UnixMilli()
}

// fit returns the response's value, or an error if it would make the node reject the alarms and calls.
func (w *pendingActions) fit(value string) string {
	if w != nil && w.bytes > 0 && w.bytes+len(text.Quote(value)) > maxActionBytes {
		return "error: " + errActionLimit.Error()
	}
	return value
}

// fields adds the alarms and calls to the response.
func (w *pendingActions) fields(answer *message) {
	if w == nil {
		return
	}
	w.isOver = true
	if len(w.later) > 0 {
		answer.Later, _ = json.Marshal(w.later) // every field can be encoded
	}
	answer.Call = w.call
}

// jsonTrue is the value of the later field when it is a flag.
var jsonTrue = json.RawMessage("true")
