package paxosd

import (
	"bytes"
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
		var responses bytes.Buffer
		if err := (App{Read: read}).timed().take(messages[0], &responses); err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(responses.String(), `"value":"error: the read handler failed"`) {
			t.Errorf("unexpected response: %s", responses.String())
		}
	}
}
