package main

import (
	"bufio"
	"bytes"
	"encoding/json/jsontext"
	"fmt"
	"net"
	"strconv"
	"time"
)

// maxLineBytes exceeds the longest turn and the longest response of the benchmark.
const maxLineBytes = 1024 * 1024

// paxosdClient implements paxosd's client protocol, which the servers in bench/peer/raft accept too. It
// pipelines its requests, and compares the responses as bytes instead of parsing them.
type paxosdClient struct {
	connection net.Conn
	reader     *bufio.Reader
	// The number of the next request, and the requests that are not written yet.
	next   int
	output []byte
}

// quoted returns a JSON string, as JSON.stringify writes it.
func quoted(text string) string {
	literal, _ := jsontext.AppendQuote(nil, text)
	return string(literal)
}

// kvExchange returns the job's request to the key-value application, and the expected response.
func kvExchange(j job) (request, response string) {
	response = `{"ok":true,"value":` + quoted(j.value) + "}"
	if j.reads {
		return `{"op":"get","key":` + quoted(j.key) + "}", response
	}
	return `{"op":"put","key":` + quoted(j.key) + `,"value":` + quoted(j.value) + "}", response
}

// Only the leader opens a session.
func paxosdLeads(_ int, address string) bool {
	c, err := openPaxosd(node{address: address})
	if err == nil {
		c.close()
	}
	return err == nil
}

func openPaxosd(n node) (client, error) {
	connection, err := net.Dial("tcp", n.address)
	if err != nil {
		return nil, err
	}
	connection.SetDeadline(time.Now().Add(probeTimeout))
	// A failed write also fails the read.
	connection.Write([]byte(`{"type":11}` + "\n"))
	reader := bufio.NewReaderSize(connection, maxLineBytes)
	if line, _ := reader.ReadSlice('\n'); !bytes.HasPrefix(line, []byte(`{"type":10,`)) {
		connection.Close()
		return nil, fmt.Errorf("%s opened no session: %.300s", n.address, line)
	}
	return &paxosdClient{connection: connection, reader: reader, next: 1}, nil
}

func (c *paxosdClient) run(j job) (latencies []time.Duration, err error) {
	c.connection.SetDeadline(time.Now().Add(max(0, time.Until(j.end)) + requestTimeout))
	request, response := kvExchange(j)
	afterNumber := `,"value":` + quoted(request) + "}}\n"
	if j.reads {
		afterNumber = `,"value":` + quoted(request) + `},"read":true}` + "\n"
	}
	expected := []byte(`"value":` + quoted(response))
	sentAt := make([]time.Time, j.inFlight)
	send := func(now time.Time) {
		sentAt[c.next%j.inFlight] = now
		c.output = append(c.output, `{"type":7,"request":{"no":`...)
		c.output = strconv.AppendInt(c.output, int64(c.next), 10)
		c.output = append(c.output, afterNumber...)
		c.next++
	}
	first := c.next
	for range j.inFlight {
		send(time.Now())
	}
	for no := first; no < c.next; no++ {
		if err := c.flushBeforeWaiting(); err != nil {
			return nil, err
		}
		if err := c.receive(no, expected); err != nil {
			return nil, err
		}
		now := time.Now()
		latencies = append(latencies, now.Sub(sentAt[no%j.inFlight]))
		if now.Before(j.end) {
			send(now)
		}
	}
	return latencies, nil
}

// flushBeforeWaiting writes the new requests, unless another short response has already arrived.
func (c *paxosdClient) flushBeforeWaiting() error {
	arrived, _ := c.reader.Peek(min(c.reader.Buffered(), 4096))
	if len(c.output) == 0 || bytes.IndexByte(arrived, '\n') >= 0 {
		return nil
	}
	_, err := c.connection.Write(c.output)
	c.output = c.output[:0]
	return err
}

// receive reads the next response, which must have this number and this value.
func (c *paxosdClient) receive(no int, expected []byte) error {
	line, err := c.reader.ReadSlice('\n')
	if err != nil {
		return err
	}
	_, rest, _ := bytes.Cut(line, []byte(`"no":`))
	var digits [20]byte
	hasNumber := bytes.HasPrefix(rest, strconv.AppendInt(digits[:0], int64(no), 10))
	value := bytes.Index(rest, []byte(`"value":`))
	if !hasNumber || value < 0 || !bytes.HasPrefix(rest[value:], expected) {
		return fmt.Errorf("unexpected response to request %d: %.300s", no, line)
	}
	return nil
}

func (c *paxosdClient) close() {
	c.connection.Close()
}
