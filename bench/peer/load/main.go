// A closed-loop load generator for every system in the comparison. Each line of input is a turn, and each
// line of output its result. The clients stay connected between turns, so that turns can be short.
package main

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"time"
)

// A turn loads one cluster for Ms milliseconds, and then waits for the open requests.
type turn struct {
	Protocol   string   `json:"protocol"`
	Addresses  []string `json:"addresses"`
	Clients    int      `json:"clients"`
	InFlight   int      `json:"in_flight"`
	Reads      bool     `json:"reads"`
	ValueBytes int      `json:"value_bytes"`
	Ms         int      `json:"ms"`
	// If set, each client pauses for a random time with this mean before each request.
	PauseMs int `json:"pause_ms"`
	// The value of every key. By default, it is one letter, repeated ValueBytes times.
	Value string `json:"value"`
	// If set, this many further clients watch the first client's key, and each event counts as a response.
	Watchers int `json:"watchers"`
	// The path of a client file, for a paxosd cluster with a key.
	Credentials string `json:"credentials"`
}

type result struct {
	Responses int     `json:"responses"`
	Seconds   float64 `json:"seconds"`
	P50Us     int64   `json:"p50_us"`
	P99Us     int64   `json:"p99_us"`
	Leader    string  `json:"leader"`
	Error     string  `json:"error,omitempty"`
}

// A job is one client's share of a turn. It sends inFlight requests even if end has passed.
type job struct {
	key      string
	value    string
	reads    bool
	inFlight int
	end      time.Time
}

// A client has one connection, to the leader.
type client interface {
	// run returns the latency of every request. A read that returns another value than the job's fails.
	run(job) ([]time.Duration, error)
	close()
}

type protocol struct {
	// leads reports whether the node with this index and address is the leader.
	leads func(index int, address string) bool
	open  func(node) (client, error)
}

// A node is where a client connects.
type node struct{ address, credentials string }

// anyNode stands for the leader in a protocol whose clients reach it through every node.
func anyNode(int, string) bool { return true }

var protocols = map[string]protocol{
	"paxosd":                 {paxosdLeads, openPaxosd},
	"paxosd-library":         {anyNode, openLibrary},
	"paxosd-http":            {anyNode, openPaxosdHTTP},
	"paxosd-http-idempotent": {anyNode, openIdempotentHTTP},
	"etcd":                   {etcdLeads, openEtcd},
	"etcd-http":              {anyNode, openEtcdHTTP},
	"nats":                   {natsLeads, openNats},
	"zookeeper":              {zooKeeperLeads, openZooKeeper},
}

const (
	leaderTimeout  = 60 * time.Second
	probeTimeout   = 2 * time.Second
	requestTimeout = 15 * time.Second
)

var errWrongValue = errors.New("a response has another value than was written")

// A pool holds the connections to one cluster, and the values that they have stored.
type pool struct {
	leader  string
	clients []client
	stored  map[string]string
}

func newPool(t turn) (*pool, error) {
	for end := time.Now().Add(leaderTimeout); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		for index, address := range t.Addresses {
			if protocols[t.Protocol].leads(index, address) {
				return &pool{leader: address, stored: map[string]string{}}, nil
			}
		}
	}
	return nil, fmt.Errorf("none of %v became the leader within %v", t.Addresses, leaderTimeout)
}

// prepare connects the clients and creates their keys, outside the measured time.
func (p *pool) prepare(t turn) ([]job, error) {
	value := cmp.Or(t.Value, strings.Repeat("v", t.ValueBytes))
	jobs := make([]job, t.Clients)
	for i := range jobs {
		if i == len(p.clients) {
			opened, err := protocols[t.Protocol].open(node{p.leader, t.Credentials})
			if err != nil {
				return nil, err
			}
			p.clients = append(p.clients, opened)
		}
		key := fmt.Sprintf("%s-%d-%d", t.Protocol, t.ValueBytes, i)
		if p.stored[key] != value {
			if _, err := p.clients[i].run(job{key: key, value: value, inFlight: 1}); err != nil {
				return nil, err
			}
			p.stored[key] = value
		}
		jobs[i] = job{key: key, value: value, reads: t.Reads, inFlight: t.InFlight}
	}
	return jobs, nil
}

func (p *pool) run(t turn) (result, error) {
	jobs, err := p.prepare(t)
	if err != nil {
		return result{}, err
	}
	if t.Watchers > 0 {
		return p.runWatches(t, jobs[0])
	}
	start := time.Now()
	latencies, err := concurrently(t.Clients, func(i int) ([]time.Duration, error) {
		end := start.Add(time.Duration(t.Ms) * time.Millisecond)
		if t.PauseMs > 0 {
			return runWithPauses(p.clients[i], jobs[i], end, time.Duration(t.PauseMs)*time.Millisecond)
		}
		jobs[i].end = end
		return p.clients[i].run(jobs[i])
	})
	if err != nil {
		return result{}, err
	}
	return p.summary(latencies, time.Since(start)), nil
}

func (p *pool) summary(latencies []time.Duration, elapsed time.Duration) result {
	slices.Sort(latencies)
	percentile := func(p int) int64 { return latencies[p*len(latencies)/100].Microseconds() }
	return result{
		Responses: len(latencies),
		Seconds:   elapsed.Seconds(),
		P50Us:     percentile(50),
		P99Us:     percentile(99),
		Leader:    p.leader,
	}
}

// runWithPauses keeps the clients from falling into step with each other, as independent users would.
func runWithPauses(c client, j job, end time.Time, pause time.Duration) (all []time.Duration, err error) {
	for len(all) == 0 || time.Now().Before(end) {
		time.Sleep(rand.N(2 * pause))
		latencies, err := c.run(j)
		if err != nil {
			return nil, err
		}
		all = append(all, latencies...)
	}
	return all, nil
}

// concurrently joins the latencies of count calls of run, and returns the first error.
func concurrently(count int, run func(int) ([]time.Duration, error)) (all []time.Duration, first error) {
	var running sync.WaitGroup
	var lock sync.Mutex
	for i := range count {
		running.Add(1)
		go func() {
			defer running.Done()
			latencies, err := run(i)
			lock.Lock()
			defer lock.Unlock()
			all = append(all, latencies...)
			if first == nil {
				first = err
			}
		}()
	}
	running.Wait()
	return all, first
}

// pools is indexed by the protocol and the first address of each cluster.
var pools = map[string]*pool{}

// take runs a turn. After an error it disconnects, so that the next turn looks for the leader again.
func take(t turn) (result, error) {
	if _, ok := protocols[t.Protocol]; !ok || len(t.Addresses) == 0 || t.Clients < 1 || t.InFlight < 1 {
		return result{}, fmt.Errorf("a turn needs a known protocol, addresses, clients and in_flight: %+v", t)
	}
	name := t.Protocol + " " + t.Addresses[0]
	if pools[name] == nil {
		created, err := newPool(t)
		if err != nil {
			return result{}, err
		}
		pools[name] = created
	}
	measured, err := pools[name].run(t)
	if err != nil {
		for _, c := range pools[name].clients {
			c.close()
		}
		delete(pools, name)
	}
	return measured, err
}

func main() {
	output := json.NewEncoder(os.Stdout)
	lines := bufio.NewScanner(os.Stdin)
	lines.Buffer(nil, maxLineBytes)
	for lines.Scan() {
		var t turn
		var measured result
		err := json.Unmarshal(lines.Bytes(), &t)
		if err == nil {
			measured, err = take(t)
		}
		if err != nil {
			measured.Error = err.Error()
		}
		if output.Encode(measured) != nil {
			return
		}
	}
}
