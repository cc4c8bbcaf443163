// Package kv implements the key-value application (clients/README.md, "Key-value application"). Its response
// texts are replicated state and must not change.
package kv

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"

	"paxosd/internal/text"
)

// NotFound is the error in the response for a missing key.
const NotFound = "not found"

// PutRequest encodes a put request.
func PutRequest(key, value string) string {
	return fmt.Sprintf(`{"op":"put","key":%s,"value":%s}`, text.Quote(key), text.Quote(value))
}

// GetRequest encodes a get request.
func GetRequest(key string) string {
	return fmt.Sprintf(`{"op":"get","key":%s}`, text.Quote(key))
}

// ReadAnswer decodes a response into a value or an error text. ok is false if it does not come from a
// key-value application.
func ReadAnswer(answer string) (value, refusal string, ok bool) {
	var read struct {
		OK           *bool
		Value, Error *string
	}
	if json.Unmarshal([]byte(answer), &read) != nil || read.OK == nil {
		return "", "", false
	}
	if *read.OK && read.Value != nil {
		return *read.Value, "", true
	}
	if !*read.OK && read.Error != nil {
		return "", *read.Error, true
	}
	return "", "", false
}

// Store is the state machine of the key-value application.
type Store struct{ values map[string]string }

// NewStore returns an empty store.
func NewStore() *Store { return &Store{map[string]string{}} }

// Apply applies one value of the log and returns the response. It accepts any input.
func (s *Store) Apply(value string) string { return s.answer(value, true) }

// Look handles a read. A put is rejected as an unknown operation.
func (s *Store) Look(value string) string { return s.answer(value, false) }

func (s *Store) answer(value string, mayPut bool) string {
	request, ok := parse(value)
	if !ok {
		return refuse("not a key-value request")
	}
	operation := request["op"]
	if operation != "get" && !(operation == "put" && mayPut) {
		return refuse("unknown operation")
	}
	key, ok := request["key"]
	if !ok {
		return refuse("key missing")
	}
	if operation == "get" {
		if found, ok := s.values[key]; ok {
			return grant(found)
		}
		return refuse(NotFound)
	}
	wanted, ok := request["value"]
	if !ok {
		return refuse("value missing")
	}
	s.values[key] = wanted
	return grant(wanted)
}

func grant(value string) string { return `{"ok":true,"value":` + string(text.Quote(value)) + `}` }

func refuse(reason string) string { return `{"ok":false,"error":"` + reason + `"}` }

// parse parses a JSON object whose members are all strings. JSON parsers differ on numbers, nesting depth and
// character handling, but agree on this subset, so responses are the same in every language.
func parse(s string) (map[string]string, bool) {
	members := map[string]string{}
	s, ok := after(s, '{')
	if !ok {
		return nil, false
	}
	rest, isEmpty := after(s, '}')
	for more := !isEmpty; more; {
		name, behind, ok := text.Scan(skip(s))
		if !ok {
			return nil, false
		}
		if behind, ok = after(behind, ':'); !ok {
			return nil, false
		}
		if members[name], behind, ok = text.Scan(skip(behind)); !ok {
			return nil, false
		}
		if s, more = after(behind, ','); more {
			continue
		}
		if rest, ok = after(behind, '}'); !ok {
			return nil, false
		}
	}
	return members, skip(rest) == ""
}

func skip(s string) string { return strings.TrimLeft(s, " \t\n\r") }

// after skips whitespace and the given character, and reports whether the character was present.
func after(s string, sign byte) (string, bool) {
	if s = skip(s); s != "" && s[0] == sign {
		return s[1:], true
	}
	return s, false
}

// Save writes a snapshot with one key per line.
func (s *Store) Save(path string) error {
	file, err := os.Create(path)
	if err != nil {
		return err
	}
	defer file.Close()
	lines := bufio.NewWriter(file)
	// The keys are sorted, because the nodes compare the bytes of their snapshots.
	for _, key := range slices.Sorted(maps.Keys(s.values)) {
		fmt.Fprintf(lines, "[%s,%s]\n", text.Quote(key), text.Quote(s.values[key]))
	}
	if err := lines.Flush(); err != nil {
		return err
	}
	return file.Close()
}

// Load replaces the state with a snapshot written by Save.
func (s *Store) Load(path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	s.values = map[string]string{}
	for lines := bufio.NewReader(file); ; {
		line, err := lines.ReadString('\n')
		if err == io.EOF && line == "" {
			return nil
		} else if err != nil {
			return fmt.Errorf("%s is truncated: %w", path, err)
		}
		key, rest, isPair := text.Scan(strings.TrimPrefix(line, "["))
		rest, hasComma := after(rest, ',')
		value, rest, isWhole := text.Scan(skip(rest))
		if !isPair || !hasComma || !isWhole || strings.TrimSpace(rest) != "]" {
			return fmt.Errorf("%s has a line that is not a key-value pair: %.80q", path, line)
		}
		s.values[key] = value
	}
}
