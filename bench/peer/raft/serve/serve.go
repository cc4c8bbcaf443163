// Package serve is the request path shared by the Raft library servers. It implements the part of paxosd's
// client protocol that the load generator uses, so that all systems receive the same bytes from the same
// process.
package serve

import (
	"bufio"
	"bytes"
	"flag"
	"fmt"
	"io"
	"log"
	"net"
	"os"
	"strings"
	"sync/atomic"
)

const (
	// Larger than the largest escaped value.
	maxLineBytes = 1 << 20
	// The load generator's maximum per client.
	maxInFlight = 128
)

// Pending is a write that the library has accepted.
type Pending interface {
	// Wait returns the result of Store.Apply once a majority has flushed the write.
	Wait() ([]byte, error)
}

// Replica is a library's node.
type Replica interface {
	// Propose replicates a command. It does not retain the slice.
	Propose(command []byte) (Pending, error)
	// Confirm verifies leadership, and returns once the store reflects every write acknowledged before the
	// call.
	Confirm() error
}

// Config is the configuration of a node.
type Config struct {
	// The index into Nodes.
	ID int
	// The Raft addresses of all nodes.
	Nodes []string
	// The client address.
	Listen string
	// The log directory.
	Folder string
}

// Arguments parses the command line, and makes the process exit when its standard input closes.
func Arguments() Config {
	var config Config
	flag.IntVar(&config.ID, "id", 0, "which of the nodes this is, from 0")
	nodes := flag.String("nodes", "", "addresses of all nodes, separated by commas")
	flag.StringVar(&config.Listen, "listen", "", "address for clients")
	flag.StringVar(&config.Folder, "folder", "", "log directory")
	flag.Parse()
	config.Nodes = strings.Split(*nodes, ",")
	if config.ID < 0 || config.ID >= len(config.Nodes) || config.Listen == "" || config.Folder == "" {
		flag.Usage()
		os.Exit(2)
	}
	go func() {
		io.Copy(io.Discard, os.Stdin)
		os.Exit(0)
	}()
	return config
}

// Server serves clients while its replica is the leader.
type Server struct {
	store   *Store
	replica Replica
	reads   *reads
	leads   atomic.Bool
	clients atomic.Int64
}

// New returns a Server that is not yet the leader.
func New(store *Store, replica Replica) *Server {
	return &Server{store: store, replica: replica, reads: newReads(replica.Confirm)}
}

// Lead records a leadership change and reports it to the benchmark.
func (s *Server) Lead(leads bool) {
	if s.leads.Swap(leads) != leads {
		fmt.Printf("leads %v\n", leads)
	}
}

// Run accepts clients indefinitely.
func (s *Server) Run(address string) error {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	for {
		connection, err := listener.Accept()
		if err != nil {
			return err
		}
		go s.serve(connection)
	}
}

// waiting is a pending write, or a read that has joined a round.
type waiting struct {
	no    uint64
	write Pending
	read  *round
	key   string
}

// serve responds to the requests of a connection in order. Any error closes the connection, and the client
// then finds the leader and retries.
func (s *Server) serve(connection net.Conn) {
	defer connection.Close()
	if !s.leads.Load() {
		return
	}
	out := &output{to: connection, changed: make(chan struct{}, 1)}
	queue := make(chan waiting, maxInFlight)
	go out.run()
	go s.answer(queue, out, connection)
	defer close(queue)
	lines := bufio.NewScanner(connection)
	lines.Buffer(nil, maxLineBytes)
	for lines.Scan() {
		if bytes.HasPrefix(lines.Bytes(), hello) {
			id := s.clients.Add(1)
			out.add(func(bytes []byte) []byte { return appendSession(bytes, id) })
			out.flush()
			continue
		}
		asked, err := s.take(lines.Bytes())
		if err != nil {
			log.Printf("a client's line: %v", err)
			return
		}
		queue <- asked
	}
}

func (s *Server) take(line []byte) (waiting, error) {
	asked, err := readRequest(line)
	if err != nil {
		return waiting{}, err
	}
	if asked.command == nil {
		return waiting{no: asked.no, read: s.reads.join(), key: string(asked.key)}, nil
	}
	write, err := s.replica.Propose(asked.command)
	return waiting{no: asked.no, write: write}, err
}

func (s *Server) answer(queue <-chan waiting, out *output, connection net.Conn) {
	defer close(out.changed)
	for asked := range queue {
		value, err := s.outcome(asked)
		if err != nil {
			log.Printf("a request: %v", err)
			connection.Close()
			// Discard the remaining requests.
			for range queue {
			}
			return
		}
		out.add(func(bytes []byte) []byte { return appendAnswer(bytes, asked.no, value) })
		// The next request may block. If there is none, write directly instead of waking the writer.
		if len(queue) == 0 {
			out.flush()
		} else {
			out.flushSoon()
		}
	}
}

func (s *Server) outcome(asked waiting) ([]byte, error) {
	if asked.write != nil {
		return asked.write.Wait()
	}
	if err := s.reads.wait(asked.read); err != nil {
		return nil, err
	}
	return s.store.get([]byte(asked.key)), nil
}
