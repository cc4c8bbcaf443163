package serve

import (
	"net"
	"sync"
)

// output coalesces the responses that arrive while earlier ones are being written.
type output struct {
	to net.Conn
	// Signals pending output. Closed on shutdown.
	changed chan struct{}

	mutex sync.Mutex
	bytes []byte

	writing sync.Mutex
	spare   []byte
}

func (o *output) add(appendTo func([]byte) []byte) {
	o.mutex.Lock()
	defer o.mutex.Unlock()
	o.bytes = appendTo(o.bytes)
}

func (o *output) flushSoon() {
	select {
	case o.changed <- struct{}{}:
	default:
	}
}

func (o *output) flush() {
	o.writing.Lock()
	defer o.writing.Unlock()
	o.mutex.Lock()
	full := o.bytes
	o.bytes = o.spare[:0]
	o.mutex.Unlock()
	if len(full) > 0 {
		// A write error also fails the connection's reader.
		o.to.Write(full)
	}
	o.spare = full
}

func (o *output) run() {
	for range o.changed {
		o.flush()
	}
}
