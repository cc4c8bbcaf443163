package main

import (
	"bytes"
	"container/heap"
	"math/rand"
	"time"
)

// conditions describe all links. A packet passes its sender's uplink, the path, and its receiver's downlink.
type conditions struct {
	// By sender and receiver. A missing or negative value cuts the path.
	RoundTripsMs [][]float64 `json:"round_trips_ms"`
	// The probability that a packet is lost on its path.
	Loss float64 `json:"loss"`
	// The rate of every uplink and downlink, or 0 for no limit, and the size of its queue.
	Mbit       float64 `json:"mbit"`
	QueueBytes float64 `json:"queue_bytes"`
}

func (c *conditions) delay(from, to int) (time.Duration, bool) {
	if from >= len(c.RoundTripsMs) || to >= len(c.RoundTripsMs[from]) || c.RoundTripsMs[from][to] < 0 {
		return 0, false
	}
	return time.Duration(c.RoundTripsMs[from][to] / 2 * float64(time.Millisecond)), true
}

// A bottleneck drops the packets for which its queue has no room.
type bottleneck struct {
	busyUntil time.Time
}

// pass returns the time at which the packet has left the bottleneck.
func (b *bottleneck) pass(c *conditions, bytes int, now time.Time) (time.Time, bool) {
	if c.Mbit == 0 {
		return now, true
	}
	bytesPerSecond := c.Mbit * 1e6 / 8
	if b.busyUntil.Before(now) {
		b.busyUntil = now
	}
	if b.busyUntil.Sub(now).Seconds()*bytesPerSecond+float64(bytes) > c.QueueBytes {
		return now, false
	}
	b.busyUntil = b.busyUntil.Add(time.Duration(float64(bytes) / bytesPerSecond * float64(time.Second)))
	return b.busyUntil, true
}

type packet struct {
	to    int
	bytes []byte
	due   time.Time
	// Packets that are due at the same time stay in the order in which they were sent.
	number         uint64
	passedDownlink bool
}

// packets is a heap, ordered by due time.
type packets []*packet

func (p packets) Len() int      { return len(p) }
func (p packets) Swap(i, j int) { p[i], p[j] = p[j], p[i] }
func (p *packets) Push(one any) { *p = append(*p, one.(*packet)) }

func (p packets) Less(i, j int) bool {
	if p[i].due.Equal(p[j].due) {
		return p[i].number < p[j].number
	}
	return p[i].due.Before(p[j].due)
}

func (p *packets) Pop() any {
	last := (*p)[len(*p)-1]
	*p = (*p)[:len(*p)-1]
	return last
}

type network struct {
	conditions         conditions
	uplinks, downlinks []bottleneck
	inTransit          packets
	sentPackets        uint64
	sentBytes          uint64
	// The part of sentBytes that belongs to link probes and link trials.
	paddingBytes uint64
}

// Link probes and link trials consist of tabs, which JSON escapes.
var padding = bytes.Repeat([]byte{'\t'}, 16)

func isPadding(packet []byte) bool {
	return bytes.HasSuffix(packet, padding)
}

func newNetwork(hosts int) *network {
	return &network{uplinks: make([]bottleneck, hosts), downlinks: make([]bottleneck, hosts)}
}

func (n *network) send(from, to int, bytes []byte, now time.Time) {
	n.sentPackets++
	n.sentBytes += uint64(len(bytes))
	if isPadding(bytes) {
		n.paddingBytes += uint64(len(bytes))
	}
	left, hasPassed := n.uplinks[from].pass(&n.conditions, len(bytes), now)
	delay, isConnected := n.conditions.delay(from, to)
	if hasPassed && isConnected && rand.Float64() >= n.conditions.Loss {
		heap.Push(&n.inTransit, &packet{to: to, bytes: bytes, due: left.Add(delay), number: n.sentPackets})
	}
}

// next removes and returns a packet that has arrived, or nil if there is none.
func (n *network) next(now time.Time) *packet {
	for len(n.inTransit) > 0 && !n.inTransit[0].due.After(now) {
		p := heap.Pop(&n.inTransit).(*packet)
		if p.passedDownlink {
			return p
		}
		if p.due, p.passedDownlink = n.downlinks[p.to].pass(&n.conditions, len(p.bytes), p.due); p.passedDownlink {
			heap.Push(&n.inTransit, p)
		}
	}
	return nil
}

// untilNext returns the time until a packet is due.
func (n *network) untilNext(now time.Time) time.Duration {
	if len(n.inTransit) == 0 {
		return time.Hour
	}
	if wait := n.inTransit[0].due.Sub(now); wait > 0 {
		return wait
	}
	return 0
}
