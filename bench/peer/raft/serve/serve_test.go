package serve

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
)

// lone is a single replica that commits each write immediately.
type lone struct {
	store *Store
	// If set, called for each round of reads.
	confirm func() error
}

type done struct {
	value []byte
	err   error
}

func (d done) Wait() ([]byte, error) { return d.value, d.err }

func (l lone) Propose(command []byte) (Pending, error) {
	value, err := l.store.Apply(command)
	return done{value, err}, nil
}

func (l lone) Confirm() error {
	if l.confirm == nil {
		return nil
	}
	return l.confirm()
}

type client struct {
	*bufio.Reader
	net.Conn
}

func connect(t *testing.T, server *Server) client {
	t.Helper()
	near, far := net.Pipe()
	go server.serve(far)
	t.Cleanup(func() { near.Close() })
	return client{bufio.NewReader(near), near}
}

func (c client) ask(t *testing.T, line, wanted string) {
	t.Helper()
	if _, err := fmt.Fprintln(c.Conn, line); err != nil {
		t.Fatal(err)
	}
	if got, err := c.ReadString('\n'); err != nil || got != wanted+"\n" {
		t.Fatalf("%s\ngot  %s %v\nwant %s", line, got, err, wanted)
	}
}

const (
	put = `{"type":7,"request":{"no":%d,"value":"{\"op\":\"put\",\"key\":\"%s\",\"value\":\"%s\"}"}}`
	get = `{"type":7,"request":{"no":%d,"value":"{\"op\":\"get\",\"key\":\"%s\"}"},"read":true}`
	has = `{"type":8,"request":{"no":%d},"value":"{\"ok\":true,\"value\":\"%s\"}"}`
)

func TestAnswersAsANodeDoes(t *testing.T) {
	store := NewStore()
	server := New(store, lone{store: store})
	server.Lead(true)
	first, second := connect(t, server), connect(t, server)
	first.ask(t, `{"type":11}`, `{"type":10,"request":{"id":1,"no":1}}`)
	second.ask(t, `{"type":11}`, `{"type":10,"request":{"id":2,"no":1}}`)
	first.ask(t, fmt.Sprintf(put, 1, "a", "x"), fmt.Sprintf(has, 1, "x"))
	first.ask(t, fmt.Sprintf(put, 2, "b", ""), fmt.Sprintf(has, 2, ""))
	second.ask(t, fmt.Sprintf(get, 1, "a"), fmt.Sprintf(has, 1, "x"))
	second.ask(t, fmt.Sprintf(get, 2, "b"), fmt.Sprintf(has, 2, ""))
	second.ask(t, fmt.Sprintf(get, 3, "c"), `{"type":8,"request":{"no":3},"value":"{\"ok\":false,\"error\":\"not found\"}"}`)
	large := strings.Repeat("v", 100_000)
	first.ask(t, fmt.Sprintf(put, 3, "a", large), fmt.Sprintf(has, 3, large))
	second.ask(t, fmt.Sprintf(get, 4, "a"), fmt.Sprintf(has, 4, large))
}

func TestEndsConnectionsThatItCannotServe(t *testing.T) {
	store := NewStore()
	server := New(store, lone{store: store, confirm: func() error { return errors.New("another one leads") }})
	ends := func(what string, lines ...string) {
		t.Helper()
		client := connect(t, server)
		for _, line := range lines {
			fmt.Fprintln(client.Conn, line)
		}
		if got, err := client.ReadString('\n'); err == nil {
			t.Errorf("%s: answered %s", what, got)
		}
	}
	ends("not the leader", `{"type":11}`)
	server.Lead(true)
	ends("a line that is no request", "nonsense")
	ends("a request without a number", `{"type":7,"request":{"value":"{\"op\":\"get\",\"key\":\"a\"}"},"read":true}`)
	ends("a read that is not confirmed", fmt.Sprintf(get, 1, "a"))
}

func TestReadsShareRoundsThatBeginAfterThem(t *testing.T) {
	begun, end := make(chan int), make(chan error)
	rounds := 0
	reads := newReads(func() error {
		rounds++
		begun <- rounds
		return <-end
	})
	results := make(chan error, 3)
	wait := func(joined *round) { results <- reads.wait(joined) }
	first := reads.join()
	go wait(first)
	<-begun
	// The first round may have started before these reads arrived.
	second := reads.join()
	if second == first || reads.join() != second {
		t.Fatal("reads that come while a round is under way have the next one")
	}
	go wait(second)
	go wait(second)
	end <- nil
	if err := <-results; err != nil {
		t.Fatal(err)
	}
	if got := <-begun; got != 2 {
		t.Fatalf("round %d", got)
	}
	failed := errors.New("no majority")
	end <- failed
	if one, other := <-results, <-results; one != failed || other != failed {
		t.Fatalf("all reads of a round share its outcome, not %v and %v", one, other)
	}
}

func TestStoreComesBackFromASnapshot(t *testing.T) {
	store := NewStore()
	write := func(key, value string) {
		if _, err := store.Apply([]byte(key + `\",\"value\":\"` + value)); err != nil {
			t.Fatal(err)
		}
	}
	write("a", "x")
	write("b", "")
	saved := store.Copy()
	write("a", "y")
	var file strings.Builder
	if err := saved.Save(&file); err != nil {
		t.Fatal(err)
	}
	loaded := NewStore()
	if err := loaded.Load(strings.NewReader(file.String())); err != nil {
		t.Fatal(err)
	}
	for key, value := range map[string]string{"a": "x", "b": ""} {
		if got := loaded.get([]byte(key)); got == nil || string(got) != value {
			t.Errorf("%s is %q", key, got)
		}
	}
	if _, err := store.Apply([]byte("nonsense")); err == nil {
		t.Error("nonsense is no command")
	}
}
