package main

import (
	"bufio"
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"regexp"
	"time"
)

// An exchange is an HTTP request, and text that the body of its response must contain.
type exchange struct {
	method, path, headers, body string
	expected                    string
}

// An httpAPI maps jobs and watches to the requests of one system.
type httpAPI struct {
	exchangeFor func(job) exchange
	// The lines of a watch's response that contain the expected text are its events.
	watchOf func(key string) exchange
	// Whether each request has a new Idempotency-Key.
	isIdempotent bool
}

var paxosdAPI = httpAPI{
	exchangeFor: func(j job) exchange {
		if j.reads {
			return exchange{method: "GET", path: "/kv/" + j.key, expected: quoted(j.value)}
		}
		return exchange{method: "PUT", path: "/kv/" + j.key, body: j.value, expected: quoted(j.value)}
	},
	watchOf: func(key string) exchange {
		return exchange{method: "GET", path: "/kv/" + key, headers: "Accept: text/event-stream\r\n", expected: "data: "}
	},
}

// etcdAPI is etcd's JSON gateway.
var etcdAPI = httpAPI{
	exchangeFor: func(j job) exchange {
		key, value := `{"key":`+inBase64(j.key), inBase64(j.value)
		if j.reads {
			return exchange{method: "POST", path: "/v3/kv/range", body: key + "}", expected: value}
		}
		return exchange{method: "POST", path: "/v3/kv/put", body: key + `,"value":` + value + "}", expected: "revision"}
	},
	watchOf: func(key string) exchange {
		body := `{"create_request":{"key":` + inBase64(key) + "}}"
		return exchange{method: "POST", path: "/v3/watch", body: body, expected: `"result"`}
	},
}

func inBase64(text string) string {
	return `"` + base64.StdEncoding.EncodeToString([]byte(text)) + `"`
}

// httpClient sends prepared bytes over one connection, because net/http's client costs as much as a server.
type httpClient struct {
	httpAPI
	connection net.Conn
	reader     *bufio.Reader
	// The headers of every request.
	headers string
	body    bytes.Buffer
}

func openPaxosdHTTP(n node) (client, error) { return openHTTP(n, paxosdAPI) }

func openEtcdHTTP(n node) (client, error) { return openHTTP(n, etcdAPI) }

func openIdempotentHTTP(n node) (client, error) {
	api := paxosdAPI
	api.isIdempotent = true
	return openHTTP(n, api)
}

var tokenLine = regexp.MustCompile(`(?m)^token (\S+)`)

func openHTTP(n node, api httpAPI) (client, error) {
	connection, err := net.Dial("tcp", n.address)
	if err != nil {
		return nil, err
	}
	headers := "Host: " + n.address + "\r\n"
	if n.credentials != "" {
		file, err := os.ReadFile(n.credentials)
		token, authorities := tokenLine.FindSubmatch(file), x509.NewCertPool()
		if token == nil || !authorities.AppendCertsFromPEM(file) {
			connection.Close()
			return nil, errors.Join(err, fmt.Errorf("%s is no client file", n.credentials))
		}
		headers += "Authorization: Bearer " + string(token[1]) + "\r\n"
		connection = tls.Client(connection, &tls.Config{RootCAs: authorities, ServerName: "paxosd"})
	}
	return &httpClient{httpAPI: api, connection: connection, reader: bufio.NewReader(connection), headers: headers}, nil
}

func (c *httpClient) encode(e exchange) []byte {
	if e.body != "" {
		e.headers += fmt.Sprintf("Content-Length: %d\r\n", len(e.body))
	}
	return fmt.Appendf(nil, "%s %s HTTP/1.1\r\n%s%s\r\n%s", e.method, e.path, c.headers, e.headers, e.body)
}

func (c *httpClient) send(request []byte) (*http.Response, error) {
	if _, err := c.connection.Write(request); err != nil {
		return nil, err
	}
	return http.ReadResponse(c.reader, nil)
}

// run has one request in flight, because HTTP clients do not pipeline.
func (c *httpClient) run(j job) ([]time.Duration, error) {
	c.connection.SetDeadline(time.Now().Add(max(0, time.Until(j.end)) + requestTimeout))
	e, firstKey := c.exchangeFor(j), rand.Text()
	if c.isIdempotent {
		e.headers += "Idempotency-Key: " + firstKey + "\r\n"
	}
	request, expected := c.encode(e), []byte(e.expected)
	keyAt := bytes.Index(request, []byte(firstKey))
	j.inFlight = 1
	return closedLoop(j, func(context.Context) error {
		if c.isIdempotent {
			copy(request[keyAt:], rand.Text())
		}
		response, err := c.send(request)
		if err != nil {
			return err
		}
		c.body.Reset()
		if _, err := c.body.ReadFrom(response.Body); err != nil {
			return err
		}
		if response.StatusCode != http.StatusOK || !bytes.Contains(c.body.Bytes(), expected) {
			return fmt.Errorf("unexpected response to %s %s: %s %.300s", e.method, e.path, response.Status, &c.body)
		}
		return nil
	})
}

func (c *httpClient) watch(ctx context.Context, key string) (nextEvent, error) {
	deadline, _ := ctx.Deadline()
	c.connection.SetDeadline(deadline)
	e := c.watchOf(key)
	response, err := c.send(c.encode(e))
	if err != nil {
		return nil, err
	}
	lines := bufio.NewScanner(response.Body)
	lines.Buffer(nil, maxLineBytes)
	next := func() error {
		for lines.Scan() {
			if bytes.Contains(lines.Bytes(), []byte(e.expected)) {
				return nil
			}
		}
		return errors.Join(errWatchEnded, lines.Err())
	}
	return next, next()
}

func (c *httpClient) close() {
	c.connection.Close()
}
