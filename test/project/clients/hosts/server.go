// An HTTP server whose handlers buy with a copy of the client's struct.
package main

import (
	"errors"
	"fmt"
	"log"
	"net/http"
	"os"
	"time"

	"paxosd"
)

func main() {
	shared, err := paxosd.NewClient(os.Getenv("SERVERS"), &paxosd.Options{Timeout: time.Minute})
	if err != nil {
		log.Fatal(err)
	}
	buy := func(response http.ResponseWriter, request *http.Request) {
		client := *shared
		answer, err := client.Request(request.Context(), "ticket")
		if errors.Is(err, paxosd.ErrUnknown) {
			answer, err = client.Outcome(request.Context(), err)
		}
		if err != nil {
			answer.Value = err.Error()
		}
		fmt.Fprint(response, os.Getpid(), " ", answer.Value)
	}
	log.Fatal(http.ListenAndServe(os.Args[1], http.HandlerFunc(buy)))
}
