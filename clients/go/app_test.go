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
		var answers strings.Builder
		app := TimedApp{Save: keep, Load: keep}
		if err := app.take(&message{Type: typeLogResponse, Entry: 7, Save: "state"}, &answers); err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(answers.String(), "no room") {
			t.Error("response:", answers.String())
		}
	}
}
