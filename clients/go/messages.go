package paxosd

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"paxosd/internal/text"
)

// The types of messages between a node and its clients and applications (spec.md, "Messages").
const (
	typeClientRequest        = 7
	typeClientResponse       = 8
	typeClientRedirect       = 9
	typeClientConn           = 10
	typeClientConnectRequest = 11
	typeLogResponse          = 12
	typeClientApp            = 13
	typeAppResponse          = 14
	typeError                = 16
)

const (
	// The longest line taken from a node; more means that it doesn't speak this protocol.
	maxLineBytes = 16 << 20
	// MaxValueCost is the largest value that a cluster takes, as [ValueCost] counts it.
	MaxValueCost = 1 << 20
	// What is longer, in UTF-16 units, is large for a node, which reads no second one from a connection before it has
	// answered the first.
	largeLength = 65_034
	// The greatest number that the protocol has.
	maxNumber = 1<<53 - 1
	// An entry that no log ever reaches.
	beyondAllEntries = maxNumber
)

// literal is a string that keeps what the standard library would replace.
type literal string

func (l literal) MarshalJSON() ([]byte, error) { return text.Quote(string(l)), nil }

func (l *literal) UnmarshalJSON(quoted []byte) error {
	value, rest, ok := text.Scan(string(quoted))
	if !ok || rest != "" {
		return fmt.Errorf("%.20s is no string", quoted)
	}
	*l = literal(value)
	return nil
}

// asked is the request of a message.
type asked struct {
	ID    uint64  `json:"id,omitempty"`
	No    uint64  `json:"no,omitempty"`
	Noset bool    `json:"noset,omitempty"`
	Entry uint64  `json:"entry,omitempty"`
	Value literal `json:"value,omitempty"`
}

// message is any message that a client or an application reads or writes. Absent and zero are the same.
type message struct {
	Type          uint64  `json:"type,omitempty"`
	Request       *asked  `json:"request,omitempty"`
	Entry         uint64  `json:"entry,omitempty"`
	Value         literal `json:"value,omitempty"`
	Read          bool    `json:"read,omitempty"`
	Watch         bool    `json:"watch,omitempty"`
	AgeMs         uint64  `json:"age_ms,omitempty"`
	Reads         bool    `json:"reads,omitempty"`
	Saves         bool    `json:"saves,omitempty"`
	Save          literal `json:"save,omitempty"`
	Load          literal `json:"load,omitempty"`
	Error         literal `json:"error,omitempty"`
	LeaderAddress string  `json:"leaderaddress,omitempty"`
	LeaderPort    string  `json:"leaderport,omitempty"`
	LeaderHost    string  `json:"leaderhost,omitempty"`
	Members       string  `json:"members,omitempty"`
	Token         string  `json:"token,omitempty"`
	Cluster       string  `json:"cluster,omitempty"`
	TimeMs        uint64  `json:"time_ms,omitempty"`
	Called        literal `json:"called,omitempty"`
	Outcome       string  `json:"outcome,omitempty"`
	Answer        literal `json:"answer,omitempty"`
	// In an answer a list, else true.
	Later json.RawMessage `json:"later,omitempty"`
	Call  []errand        `json:"call,omitempty"`
}

// lifeQuestion asks a node for a sign of life: any node says at once that it doesn't know this entry, whatever else it
// waits for (spec.md, "Responses").
func lifeQuestion() message {
	return message{Type: typeClientRequest, Request: &asked{Noset: true, Entry: beyondAllEntries}}
}

// isSignOfLife says whether a message answers a lifeQuestion.
func (m *message) isSignOfLife() bool {
	return m.Request.No == 0 && m.Request.Noset && m.Entry == beyondAllEntries
}

// line is the message as it travels, with its newline.
func (m message) line() []byte {
	var b bytes.Buffer
	encoder := json.NewEncoder(&b)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(m); err != nil {
		panic(err) // nothing in a message can't be written
	}
	return b.Bytes()
}

// readLine reads a line: usually one message, but several objects on a line are taken too. What was absent holds its
// zero value, and the entry stands at the top.
func readLine(line []byte) ([]*message, error) {
	var messages []*message
	for decoder := json.NewDecoder(bytes.NewReader(line)); ; {
		m := &message{}
		if err := decoder.Decode(&m); errors.Is(err, io.EOF) {
			return messages, nil
		} else if err != nil || m == nil {
			return nil, fmt.Errorf("%.80q is no message", line)
		}
		if m.Request == nil {
			m.Request = &asked{}
		}
		if m.Entry == 0 {
			m.Entry = m.Request.Entry
		}
		if m.Type > maxNumber || m.Request.ID > maxNumber || m.Request.No > maxNumber || m.Entry > maxNumber || m.TimeMs > maxNumber {
			return nil, fmt.Errorf("%.80q has a number above 2^53 - 1", line)
		}
		messages = append(messages, m)
	}
}

// ValueCost is the length of a value's JSON text under the worst escaping in use (spec.md, "Maximum value size"): two
// for quotes, backslashes and slashes; six for control characters, <, >, & and each UTF-16 unit beyond ASCII; one for
// the rest.
func ValueCost(value string) int {
	cost := 0
	for _, r := range text.Printable(value) {
		switch {
		case r == '"' || r == '\\' || r == '/':
			cost += 2
		case r > 0xffff:
			cost += 12
		case r < ' ' || r > '~' || r == '<' || r == '>' || r == '&':
			cost += 6
		default:
			cost++
		}
	}
	return cost
}

// isLong says whether a value is large for a node. JavaScript counts it in units of UTF-16.
func isLong(value string) bool {
	if len(value) <= largeLength {
		return false
	}
	length := 0
	for _, r := range text.Printable(value) {
		length++
		if r > 0xffff {
			length++
		}
	}
	return length > largeLength
}
