package main

import (
	"strings"
	"testing"
	"time"
)

var start = time.Unix(0, 0)

// arrivals sends packets of 1,000 bytes at once, and returns the millisecond at which each arrives.
func arrivals(c conditions, count int) (times []int) {
	n := newNetwork(2)
	n.conditions = c
	for i := 0; i < count; i++ {
		n.send(0, 1, make([]byte, 1000), start)
	}
	for ms := 0; ms <= 100; ms++ {
		for n.next(start.Add(time.Duration(ms)*time.Millisecond)) != nil {
			times = append(times, ms)
		}
	}
	return times
}

func TestDelayIsHalfTheRoundTrip(t *testing.T) {
	if times := arrivals(conditions{RoundTripsMs: [][]float64{{0, 30}}}, 2); len(times) != 2 || times[1] != 15 {
		t.Errorf("arrivals at %v", times)
	}
}

func TestBottleneckSpacesPacketsAndDropsTheRest(t *testing.T) {
	// Each of the two bottlenecks needs 1 ms for a packet.
	times := arrivals(conditions{RoundTripsMs: [][]float64{{0, 0}}, Mbit: 8, QueueBytes: 3500}, 10)
	if len(times) != 3 || times[0] != 2 || times[2] != 4 {
		t.Errorf("arrivals at %v", times)
	}
}

func TestLoss(t *testing.T) {
	count := len(arrivals(conditions{RoundTripsMs: [][]float64{{0, 0}}, Loss: 0.1}, 100_000))
	if count < 89_000 || count > 91_000 {
		t.Errorf("%d packets arrived", count)
	}
}

func TestPaddingIsCountedSeparately(t *testing.T) {
	n := newNetwork(2)
	n.send(0, 1, []byte("header"+strings.Repeat("\t", 94)), start)
	n.send(0, 1, []byte("header"+strings.Repeat("x", 44)), start)
	if n.sentBytes != 150 || n.paddingBytes != 100 {
		t.Errorf("%d bytes with %d of padding", n.sentBytes, n.paddingBytes)
	}
}

func TestCut(t *testing.T) {
	if times := arrivals(conditions{RoundTripsMs: [][]float64{{0, -1}}}, 1); len(times) != 0 {
		t.Errorf("arrivals at %v", times)
	}
}
