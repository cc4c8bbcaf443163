package paxosd

import (
	"errors"
	"strings"
	"testing"
)

func TestAStateThatCannotBeKeptEndsNothing(t *testing.T) {
	broken := func(string) error { panic("no room") }
	full := func(string) error { return errors.New("no room") }
	for _, keep := range []func(string) error{broken, full} {
		app := TimedApp{Save: keep, Load: keep}
		answer := app.saveOrLoad(&message{Type: typeLogResponse, Entry: 7, Save: "state"}, nil)
		if !strings.Contains(string(answer.Value), "no room") {
			t.Error("response:", answer.Value)
		}
	}
}
