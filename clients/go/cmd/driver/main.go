// Driver is the test driver for the transcript. It exposes the client on standard input and output, or runs
// an application (clients/README.md, "Driver").
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"time"

	"paxosd"
	"paxosd/internal/text"
)

type call struct {
	Do, Client, Call, Servers, Value, Of string
	Session                              *paxosd.Session
	Entry                                uint64
	BesideMs                             int  `json:"beside_ms"`
	SilenceMs                            int  `json:"silence_ms"`
	TimeoutMs                            int  `json:"timeout_ms"`
	AgeMs                                *int `json:"age_ms"`
}

func milliseconds(n int) time.Duration { return time.Duration(n) * time.Millisecond }

// context returns a context with the timeout of the call.
func (c call) context() (context.Context, context.CancelFunc) {
	if c.TimeoutMs > 0 {
		return context.WithTimeout(context.Background(), milliseconds(c.TimeoutMs))
	}
	return context.WithCancel(context.Background())
}

type driver struct {
	clients map[string]*paxosd.Client
	mu      sync.Mutex
	// Errors with an unknown outcome, by call name.
	unknown map[string]error
}

func (d *driver) take(c call) error {
	client := d.clients[c.Client]
	ctx, cancel := c.context()
	switch c.Do {
	case "open":
		options := paxosd.Options{Session: c.Session, Beside: milliseconds(c.BesideMs), Silence: milliseconds(c.SilenceMs), Timeout: milliseconds(c.TimeoutMs)}
		opened, err := paxosd.NewClient(c.Servers, &options)
		d.clients[c.Client] = opened
		return err
	case "close":
		client.Close()
		delete(d.clients, c.Client)
		d.print(`{"call":%s,"closed":true}`, text.Quote(c.Call))
	case "request":
		// Submit on this thread, so that requests are numbered in call order.
		go d.report(c.Call, cancel, client.Submit(ctx, c.Value).Answer)
	case "read":
		go d.report(c.Call, cancel, func() (paxosd.Answer, error) {
			if c.AgeMs != nil {
				return client.ReadAnywhere(ctx, c.Value, milliseconds(*c.AgeMs))
			}
			return client.Read(ctx, c.Value)
		})
	case "watch":
		go d.watch(c, client)
	case "query":
		go d.report(c.Call, cancel, func() (paxosd.Answer, error) { return client.Query(ctx, c.Entry) })
	case "outcome":
		d.mu.Lock()
		err := d.unknown[c.Of]
		d.mu.Unlock()
		go d.report(c.Call, cancel, func() (paxosd.Answer, error) { return client.Outcome(ctx, err) })
	}
	return nil
}

func (d *driver) watch(c call, client *paxosd.Client) {
	for news := range client.Watch(context.Background(), c.Value, 0) {
		if news.Err != nil {
			d.fail(c.Call, news.Err)
		} else {
			d.print(`{"call":%s,"news":%s,"entry":%d}`, text.Quote(c.Call), text.Quote(news.Value), news.Entry)
		}
	}
}

func (d *driver) report(name string, cancel context.CancelFunc, ask func() (paxosd.Answer, error)) {
	defer cancel()
	answer, err := ask()
	if err != nil {
		d.fail(name, err)
		return
	}
	const form = `{"call":%s,"answer":%s,"entry":%d,"id":%d,"no":%d}`
	d.print(form, text.Quote(name), text.Quote(answer.Value), answer.Entry, answer.ID, answer.No)
}

func (d *driver) fail(name string, err error) {
	if errors.Is(err, paxosd.ErrUnknown) {
		d.mu.Lock()
		d.unknown[name] = err
		d.mu.Unlock()
	}
	var failure *paxosd.Error
	errors.As(err, &failure)
	const form = `{"call":%s,"error":"%s","code":"%s","id":%d,"no":%d}`
	d.print(form, text.Quote(name), failure.Certainty, failure.Code, failure.Asked.ID, failure.Asked.No)
}

func (d *driver) print(format string, values ...any) {
	line := []byte(fmt.Sprintf(format+"\n", values...))
	d.mu.Lock()
	defer d.mu.Unlock()
	os.Stdout.Write(line)
}

func (d *driver) drive() error {
	for calls := json.NewDecoder(os.Stdin); ; {
		var next call
		if err := calls.Decode(&next); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return err
		}
		if err := d.take(next); err != nil {
			return err
		}
	}
	for _, client := range d.clients {
		client.Close()
	}
	return nil
}

func answer(value string, r paxosd.AppRequest) (string, error) {
	switch value {
	case "refuse me":
		return "", paxosd.Refuse("no such thing")
	case "crash":
		return "", errors.New("as asked")
	}
	return fmt.Sprintf("%d.%d@%d %s", r.ID, r.No, r.Entry, value), nil
}

func read(value string, request paxosd.AppRequest) (string, error) {
	answer, err := answer(value, request)
	return answer + "?", err
}

func readInTime(value string, request paxosd.TimedRequest) (string, error) {
	answer, err := answer(value, request.AppRequest)
	return fmt.Sprint(answer, " at ", request.Time.UnixMilli()), err
}

func answerInTime(value string, request paxosd.TimedRequest) (string, error) {
	in := func(ms int) time.Time { return request.Time.Add(milliseconds(ms)) }
	request.Later(value, in(5))
	for i := 0; strings.HasPrefix(value, "many") && i < 256; i++ {
		request.Later(value, in(5))
	}
	request.Later("old", time.Time{})
	request.Call("c", value, in(7))
	request.Call("d", value, time.Time{})
	return readInTime(value, request)
}

func later(value string, r paxosd.TimedRequest) error {
	r.Call("heard", value+":"+r.Called+":"+r.Outcome+":"+r.Answer, time.Time{})
	return nil
}

func main() {
	role := ""
	if len(os.Args) > 1 {
		role = os.Args[1]
	}
	switch role {
	case "app":
		paxosd.RunApp(paxosd.App{Handle: answer})
	case "reading-app":
		paxosd.RunApp(paxosd.App{Handle: answer, Read: read})
	case "later-app":
		paxosd.RunTimedApp(paxosd.TimedApp{Handle: answerInTime, Read: readInTime, Later: later})
	}
	d := driver{clients: map[string]*paxosd.Client{}, unknown: map[string]error{}}
	if err := d.drive(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}
