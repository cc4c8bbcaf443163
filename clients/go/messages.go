package paxosd

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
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
	// Maximum length of a line from a node. A longer line is a protocol error.
	maxLineBytes = 16 << 20
	// MaxValueCost is the largest value that a cluster accepts, as measured by [ValueCost].
	MaxValueCost = 1 << 20
	// Values with more UTF-16 units are large. A node reads no second large value from a connection until it
	// has responded to the first.
	largeLength = 65_034
	// The largest integer in the protocol.
	maxNumber = 1<<53 - 1
	// An entry that no log ever reaches.
	beyondAllEntries = maxNumber
)

// literal is a string that preserves lone surrogates, which the standard library would replace.
type literal string

func (l literal) MarshalJSON() ([]byte, error) { return text.Quote(string(l)), nil }

func (l *literal) UnmarshalJSON(quoted []byte) error {
	value, rest, ok := text.Scan(string(quoted))
	if !ok || rest != "" {
		return fmt.Errorf("%.20s is not a string", quoted)
	}
	*l = literal(value)
	return nil
}

// asked is the request field of a message.
type asked struct {
	ID    uint64  `json:"id,omitempty"`
	No    uint64  `json:"no,omitempty"`
	Noset bool    `json:"noset,omitempty"`
	Entry uint64  `json:"entry,omitempty"`
	Value literal `json:"value,omitempty"`
}

// message is any message of a client or an application. An absent field equals its zero value.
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
	Digest        string  `json:"digest,omitempty"`
	Resume        literal `json:"resume,omitempty"`
	Commit        string  `json:"commit,omitempty"`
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
	// A list in a response, otherwise true.
	Later json.RawMessage `json:"later,omitempty"`
	Call  []outboundCall  `json:"call,omitempty"`
}

// ping returns a query for an entry that cannot exist. Any node rejects it immediately, even while other
// requests wait (spec.md, "Responses").
func ping() message {
	return message{Type: typeClientRequest, Request: &asked{Noset: true, Entry: beyondAllEntries}}
}

// isPong reports whether a message is the response to a ping.
func (m *message) isPong() bool {
	return m.Request.No == 0 && m.Request.Noset && m.Entry == beyondAllEntries
}

// line encodes the message, including the newline.
func (m message) line() []byte { return encodeLine(m) }

// encodeLine encodes a message or a part of one without HTML escapes, and appends a newline.
func encodeLine(value any) []byte {
	var b bytes.Buffer
	encoder := json.NewEncoder(&b)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(value); err != nil {
		panic(err) // every field can be encoded
	}
	return b.Bytes()
}

// readLine decodes a line, which may contain several messages. Absent fields have their zero value, and the
// entry is copied to the top level.
func readLine(line []byte) ([]*message, error) {
	var messages []*message
	// Lone surrogates count as invalid UTF-8. The first version of the package would scan each value twice more.
	for decoder := jsontext.NewDecoder(bytes.NewBuffer(line), jsontext.AllowInvalidUTF8(true), jsontext.AllowDuplicateNames(true)); ; {
		m := &message{}
		if err := jsonv2.UnmarshalDecode(decoder, &m); errors.Is(err, io.EOF) {
			return messages, nil
		} else if err != nil || m == nil {
			return nil, fmt.Errorf("%.80q is not a valid message", line)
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

// ValueCost returns the worst-case length of a value as JSON text (spec.md, "Maximum value size"). Each UTF-16
// unit counts two for quotes, backslashes and slashes, six for control characters, <, >, & and non-ASCII
// characters, and one otherwise.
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

// isLong reports whether a value is large. Nodes measure it in UTF-16 units.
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
