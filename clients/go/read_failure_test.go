package paxosd

import (
	"errors"
	"strings"
	"testing"
)

func TestFailingReadHandlerFailsOnlyThatRead(t *testing.T) {
	for _, read := range []Handler{
		func(string, AppRequest) (string, error) { return "", errors.New("no such key") },
		func(string, AppRequest) (string, error) { panic("no such key") },
	} {
		messages, err := readLine([]byte(`{"type":12,"request":{"id":1,"no":1},"value":"key","read":true}`))
		if err != nil {
			t.Fatal(err)
		}
		response, err := (App{Read: read}).timed().apply(messages[0])
		if err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(string(response.line()), `"value":"error: the read handler failed"`) {
			t.Errorf("unexpected response: %s", response.line())
		}
	}
}
