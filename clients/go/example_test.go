package paxosd_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"paxosd"
)

func ExampleClient_Request() {
	client, err := paxosd.NewClient("7001,7002,7003", nil)
	if err != nil {
		panic(err)
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	answer, err := client.Request(ctx, "hello")
	switch {
	case errors.Is(err, paxosd.ErrUnknown):
		fmt.Println("outcome unknown:", err)
	case err != nil:
		fmt.Println("not executed:", err)
	default:
		fmt.Println(answer.Value, answer.Entry)
	}
}

func ExampleClient_Submit() {
	client, err := paxosd.NewClient("7001", nil)
	if err != nil {
		panic(err)
	}
	defer client.Close()
	var calls []*paxosd.Call
	for i := range 100 {
		calls = append(calls, client.Submit(context.Background(), fmt.Sprint("value ", i)))
	}
	for _, call := range calls {
		answer, err := call.Answer()
		fmt.Println(answer.Value, err)
	}
}

func ExampleRunApp() {
	paxosd.RunApp(paxosd.App{Handle: func(value string, _ paxosd.AppRequest) (string, error) {
		if value == "" {
			return "", paxosd.Refuse("the value is empty")
		}
		return strings.ToUpper(value), nil
	}})
}

func ExampleRunTimedApp() {
	paxosd.RunTimedApp(paxosd.TimedApp{
		Handle: func(reminder string, request paxosd.TimedRequest) (string, error) {
			request.Later(reminder, request.Time.Add(time.Hour))
			return "in an hour", nil
		},
		Later: func(reminder string, request paxosd.TimedRequest) error {
			if request.Called == "" { // otherwise this is the result of the call
				request.Call("mail", reminder, time.Time{})
			}
			return nil
		},
	})
}

func ExampleRefuse() {
	fmt.Println(paxosd.Refuse("%s has only %d", "ann", 5))
	// Output: ann has only 5
}

func ExampleNewClient() {
	_, err := paxosd.NewClient("7001,7002:x", nil)
	fmt.Println(err)
	// Output: "7002:x" is not a server address: use HOST:PORT or PORT, with a port from 1 to 65535
}
