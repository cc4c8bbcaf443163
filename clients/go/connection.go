package paxosd

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
)

// connection is a message-oriented connection to a node. Its callbacks run with the loop locked. onClosed is
// called once, and no callback follows it or drop.
type connection struct {
	server      server
	credentials *credentials
	onMessage   func(*message)
	onClosed    func(reason string)

	loop        *loop
	clusterInfo *clusterInfo
	over        bool
	// The token and cluster name to add to the first message. Nodes of other clusters refuse it.
	token, cluster string
	// Nil until connected.
	socket net.Conn
	cancel context.CancelFunc

	// Output for the writer goroutine, so that a node that does not read blocks no caller.
	writing sync.Mutex
	unsent  []byte
	wake    chan struct{}
}

func connect(l *loop, to server, own *credentials, clusterInfo *clusterInfo, onMessage func(*message), onClosed func(string)) *connection {
	ctx, cancel := context.WithCancel(context.Background())
	c := &connection{
		server: to, credentials: own, onMessage: onMessage, onClosed: onClosed,
		loop: l, cancel: cancel, wake: make(chan struct{}, 1), cluster: clusterInfo.cluster, clusterInfo: clusterInfo,
	}
	var shown *identity
	if own != nil {
		shown = own.newest()
		c.token = shown.token
	}
	go c.run(ctx, shown)
	return c
}

// dial connects to a server, over TLS if credentials are given.
func dial(ctx context.Context, to server, shown *identity) (socket, raw net.Conn, err error) {
	raw, err = (&net.Dialer{}).DialContext(ctx, "tcp", to.String())
	if err != nil || shown == nil {
		return raw, raw, err
	}
	secure := tls.Client(raw, shown.config)
	if err = secure.HandshakeContext(ctx); err != nil {
		raw.Close()
	}
	return secure, raw, err
}

func (c *connection) run(ctx context.Context, shown *identity) {
	socket, raw, reason := c.open(ctx, shown)
	if socket == nil {
		c.end(reason)
		return
	}
	c.loop.Lock()
	if c.over {
		raw.Close()
	}
	c.socket = raw
	c.loop.Unlock()
	go c.write(ctx, socket)
	c.end(c.read(socket))
}

// open connects to the first address of the server that accepts, or returns the reason for the failure.
func (c *connection) open(ctx context.Context, shown *identity) (socket, raw net.Conn, reason string) {
	places, err := addressesOf(ctx, c.server)
	if err != nil {
		return nil, nil, c.credentials.explain(err)
	}
	c.loop.Lock()
	c.clusterInfo.note(c.server, places)
	c.loop.Unlock()
	var reasons []string
	for _, place := range places {
		socket, raw, err = dial(ctx, place, shown)
		if err == nil {
			return socket, raw, ""
		}
		reason = c.credentials.explain(err)
		if len(places) > 1 {
			reason += " (" + place.host + ")"
		}
		reasons = append(reasons, reason)
	}
	return nil, nil, strings.Join(reasons, ", ")
}

// read delivers messages until the connection fails, and returns the reason.
func (c *connection) read(socket io.Reader) string {
	reader := bufio.NewReaderSize(socket, 64<<10)
	for {
		line, err := nextLine(reader)
		if errors.Is(err, errTooLong) {
			return err.Error()
		} else if err != nil {
			return "the node closed the connection"
		}
		messages, err := readLine(line)
		if err != nil {
			return "invalid message from the node: " + err.Error()
		}
		c.loop.Lock()
		for _, m := range messages {
			if m.Type == typeClientRedirect {
				c.clusterInfo.redirected(m)
			} else if m.Type == typeClientConn || m.Read {
				c.clusterInfo.moved(m)
			}
			if !c.over {
				c.onMessage(m)
			}
		}
		c.loop.Unlock()
	}
}

var errTooLong = fmt.Errorf("the node sent a line longer than %d bytes", maxLineBytes)

// nextLine reads one line. The result is valid until the next call.
func nextLine(reader *bufio.Reader) ([]byte, error) {
	line, err := reader.ReadSlice('\n')
	if !errors.Is(err, bufio.ErrBufferFull) {
		return line, err
	}
	whole := append([]byte(nil), line...)
	for errors.Is(err, bufio.ErrBufferFull) {
		if len(whole) > maxLineBytes {
			return nil, errTooLong
		}
		line, err = reader.ReadSlice('\n')
		whole = append(whole, line...)
	}
	return whole, err
}

// send queues a message, which is written once the connection is open. The loop must be locked.
func (c *connection) send(m message) {
	if c.over {
		return
	}
	m.Token, c.token = c.token, ""
	m.Cluster, c.cluster = c.cluster, ""
	line := m.line()
	c.writing.Lock()
	c.unsent = append(c.unsent, line...)
	c.writing.Unlock()
	select {
	case c.wake <- struct{}{}:
	default: // already signalled
	}
}

func (c *connection) write(ctx context.Context, socket io.Writer) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-c.wake:
		}
		c.writing.Lock()
		lines := c.unsent
		c.unsent = nil
		c.writing.Unlock()
		if _, err := socket.Write(lines); err != nil {
			return // the reader reports the error
		}
	}
}

// drop closes the connection without notifying its owner. The loop must be locked.
func (c *connection) drop() {
	c.over = true
	c.cancel()
	if c.socket != nil {
		c.socket.Close()
	}
}

func (c *connection) end(reason string) {
	c.loop.Lock()
	defer c.loop.Unlock()
	if !c.over {
		c.drop()
		c.onClosed(reason)
	}
}
