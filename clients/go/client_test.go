package paxosd

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"
)

// startNode starts a mock leader that returns each value in upper case and never responds to "wait".
func startNode() (servers string, stop func()) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		panic(err)
	}
	go func() {
		for {
			connection, err := listener.Accept()
			if err != nil {
				return
			}
			go serve(connection)
		}
	}()
	return listener.Addr().String(), func() { listener.Close() }
}

func serve(connection net.Conn) {
	defer connection.Close()
	for lines := bufio.NewReader(connection); ; {
		line, err := lines.ReadBytes('\n')
		if err != nil {
			return
		}
		asked, err := readLine(line)
		if err != nil {
			panic(err)
		}
		answer := message{Type: typeClientResponse, Request: asked[0].Request, Entry: 5}
		switch value := string(answer.Request.Value); {
		case asked[0].Type == typeClientConnectRequest:
			answer = message{Type: typeClientConn, Request: &askedSession}
		case answer.Request.Entry == beyondAllEntries:
			answer = message{Type: typeError, Request: answer.Request, Entry: beyondAllEntries, Error: "not-known-chosen: so far"}
		case value == "wait":
			continue
		default:
			answer.Value, answer.Request.Value = literal(strings.ToUpper(value)), ""
		}
		connection.Write(answer.line())
	}
}

var askedSession = asked{ID: 65537, No: 1}

func open(t *testing.T) *Client {
	servers, stop := startNode()
	client, err := NewClient(servers, &Options{IgnoreEnvironment: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close(); stop() })
	return client
}

func TestContextsEndRequests(t *testing.T) {
	client := open(t)
	if answer, err := client.Request(context.Background(), "a"); err != nil || answer != (Answer{"A", 5, 65537, 1}) {
		t.Fatal(answer, err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	call := client.Submit(ctx, "wait")
	time.AfterFunc(10*time.Millisecond, cancel)
	if _, err := call.Answer(); !errors.Is(err, context.Canceled) || !errors.Is(err, ErrUnknown) {
		t.Error("cancelled:", err)
	}
	ctx, cancel = context.WithTimeout(context.Background(), 10*time.Millisecond)
	defer cancel()
	_, err := client.Request(ctx, "wait")
	if !errors.Is(err, context.DeadlineExceeded) || !errors.Is(err, ErrUnknown) || errors.Is(err, ErrDefinite) {
		t.Error("out of time:", err)
	}
	if _, err := client.Request(ctx, "wait"); err == nil {
		t.Error("a context that has ended gave an answer")
	}
	var failure *Error
	if _, err := client.Outcome(context.Background(), fmt.Errorf("wrapped: %w", ErrExecuted)); !errors.Is(err, ErrExecuted) {
		t.Error("a known outcome was retried:", err)
	}
	client.Close()
	if _, err := client.Request(context.Background(), "a"); !errors.As(err, &failure) || failure.Code != "closed" {
		t.Error("closed:", err)
	}
}

func TestNothingIsSentWithADoneContext(t *testing.T) {
	cancelled, cancel := context.WithCancel(context.Background())
	cancel()
	expired, cancel := context.WithDeadline(context.Background(), time.Unix(1, 0))
	defer cancel()
	for code, ctx := range map[string]context.Context{"cancelled": cancelled, "timeout": expired} {
		client := open(t)
		if _, err := client.Request(context.Background(), "first"); err != nil {
			t.Fatal(err)
		}
		expect := func(method string, certainty Certainty, err error) {
			var failure *Error
			if !errors.As(err, &failure) || failure.Code != code || failure.Certainty != certainty || !errors.Is(err, ctx.Err()) {
				t.Errorf("%s, %s: %#v", code, method, err)
			}
		}
		_, err := client.Request(ctx, "a")
		expect("Request", Definite, err)
		_, err = client.Submit(ctx, "a").Answer()
		expect("Submit", Definite, err)
		_, err = client.Read(ctx, "a")
		expect("Read", Definite, err)
		_, err = client.ReadAnywhere(ctx, "a", 0)
		expect("ReadAnywhere", Definite, err)
		_, err = client.Query(ctx, 5)
		expect("Query", Definite, err)
		// The original attempt may have been executed.
		_, err = client.AskAgain(ctx, Asked{ID: 65537, No: 7, Value: "a"})
		expect("AskAgain", Unknown, err)
		if event, isOpen := <-client.Watch(ctx, "a", 0); isOpen {
			t.Error(code, "Watch:", event)
		}
		if answer, err := client.Request(context.Background(), "second"); err != nil || answer.No != 2 {
			t.Error(code, "consumed a request number:", answer, err)
		}
	}
	var failure *Error
	_, err := open(t).Request(expired, "a")
	if !errors.As(err, &failure) || failure.Code != "unreachable" || !errors.Is(err, context.DeadlineExceeded) {
		t.Error("without a connection:", err)
	}
}

// An expired deadline matches DeadlineExceeded, whatever the last server error was.
func TestADeadlineIsOneWithoutAServerToo(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	client, err := NewClient(listener.Addr().String(), &Options{IgnoreEnvironment: true})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	listener.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 50*time.Millisecond)
	defer cancel()
	_, err = client.Request(ctx, "a")
	if !errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) || !errors.Is(err, ErrDefinite) {
		t.Error("out of time:", err)
	}
	// A read-only client has no session.
	ctx, cancel = context.WithTimeout(context.Background(), 50*time.Millisecond)
	defer cancel()
	_, err = client.submit(ctx, "a", func(call *Call) { client.core.reads.readAlone(call, "a", 0) }).Answer()
	if !errors.Is(err, context.DeadlineExceeded) || !errors.Is(err, ErrDefinite) {
		t.Error("a read that is out of time:", err)
	}
	ctx, cancel = context.WithCancel(context.Background())
	time.AfterFunc(10*time.Millisecond, cancel)
	_, err = client.Request(ctx, "a")
	if !errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) || !errors.Is(err, ErrDefinite) {
		t.Error("cancelled:", err)
	}
}

func TestWhatIsNoTextIsRefused(t *testing.T) {
	_, err := open(t).Request(context.Background(), "\xff")
	if !errors.Is(err, ErrDefinite) || !strings.Contains(err.Error(), "not valid UTF-8") {
		t.Error(err)
	}
}

func TestServers(t *testing.T) {
	servers, err := parseServers("7001, localhost:65535,[::1]:7002,,::1:7003")
	if shown := fmt.Sprint(servers); err != nil || shown != "[127.0.0.1:7001 localhost:65535 [::1]:7002 [::1]:7003]" {
		t.Error(shown, err)
	}
	for _, name := range []string{"0", "65536", "a", ":1", "a:", "1:2:x", "-1", "+1", "1.5"} {
		if _, err := parseServers(name); err == nil || !strings.Contains(err.Error(), `"`+name+`"`) {
			t.Error(name, err)
		}
	}
}

// spec.md is the reference for all languages. Another test compares it with the codes of the server.
func TestCodesAreThoseOfTheContract(t *testing.T) {
	contract, err := os.ReadFile("../../spec.md")
	if err != nil {
		t.Skip("spec.md is not available")
	}
	rows := regexp.MustCompile("(?m)^\\| `([a-z-]+)` *\\| (definite|unknown|executed) *\\|").FindAllSubmatch(contract, -1)
	for _, row := range rows {
		if code := string(row[1]); certaintyOf(code) != Certainty(row[2]) {
			t.Errorf("%s is %s", code, certaintyOf(code))
		}
	}
	if len(rows) != len(certainties) || certaintyOf("of-another-age") != Unknown {
		t.Errorf("%d codes in the contract, %d here", len(rows), len(certainties))
	}
}

func TestValueCost(t *testing.T) {
	for value, cost := range map[string]int{"": 0, "a ~": 3, `"\/`: 6, "<>&": 18, "\x00\x7f": 12, "é": 6, "😀": 12, "\xed\xa0\xbd": 6} {
		if ValueCost(value) != cost {
			t.Errorf("%q costs %d", value, ValueCost(value))
		}
	}
}
