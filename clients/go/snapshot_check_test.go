package paxosd

import (
	"bytes"
	"encoding/gob"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func encodeGob(state any) ([]byte, error) {
	var buffer bytes.Buffer
	err := gob.NewEncoder(&buffer).Encode(state)
	return buffer.Bytes(), err
}

// encodeDocuments saves each value as it is, up to its lone surrogate.
func encodeDocuments(state any) ([]byte, error) {
	return []byte(strings.ToValidUTF8(strings.Join(state.([]string), ""), "")), nil
}

func TestASnapshotThatLosesALoneSurrogateFails(t *testing.T) {
	const surrogate = "\xed\xa0\xbc"
	cases := []struct {
		name    string
		value   string
		encode  func(any) ([]byte, error)
		isValid bool
	}{
		{"JSON", "tea" + surrogate, json.Marshal, false},
		{"JSON, across two chunks", strings.Repeat("x", scanBytes-6) + surrogate, json.Marshal, false},
		{"JSON with replacement characters", replacedSurrogate, json.Marshal, true},
		{"a client's own JSON", `["` + replacedSurrogate + `"]` + surrogate, encodeDocuments, true},
		{"gob", replacedSurrogate + surrogate, encodeGob, true},
	}
	for _, one := range cases {
		hasHandledReplacement.Store(false)
		var state []string
		app := App{
			Handle: func(value string, _ AppRequest) (string, error) {
				state = append(state, value)
				return "", nil
			},
			Save: func(path string) error {
				encoded, err := one.encode(state)
				if err != nil {
					return err
				}
				return os.WriteFile(path, encoded, 0o600)
			},
		}.timed()
		if _, err := app.apply(&message{Request: &asked{}, Value: literal(one.value)}); err != nil {
			t.Fatal(err)
		}
		answer := app.saveOrLoad(&message{Save: literal(filepath.Join(t.TempDir(), "state"))}, nil)
		if strings.Contains(string(answer.Value), "encoding/gob") == one.isValid {
			t.Error(one.name, "response:", answer.Value)
		}
	}
}
