// Emulates the links between hosts, because not every kernel has netem: `emulator ADDRESS...`.
//
// It creates one TUN device per address, named wan0, wan1 and so on, and moves IPv4 packets between them. The
// caller moves each device into its host and adds the routes (emulated-links.ts). Each line of input replaces
// the conditions, unless it is empty, and is answered by a line with the number of bytes that the hosts have
// sent, and the number of those that were padding. The first line of output shows that the devices exist. The
// end of the input ends the program.
package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"log"
	"net/netip"
	"os"
	"runtime"
	"syscall"
	"time"
	"unsafe"
)

const (
	ipHeaderBytes     = 20
	destinationOffset = 16
	maxPacketBytes    = 65536

	// One host must not delay the packets that are due.
	packetsPerTurn = 64

	// A busy machine would otherwise add its own delay to every packet.
	niceness = -10

	pollIn = 1
)

// pollRequest is struct pollfd.
type pollRequest struct {
	fd      int32
	events  int16
	revents int16
}

// deviceRequest is struct ifreq.
type deviceRequest struct {
	name  [16]byte
	flags uint16
	_     [22]byte
}

func createDevice(name string) (int, error) {
	fd, err := syscall.Open("/dev/net/tun", syscall.O_RDWR|syscall.O_NONBLOCK, 0)
	if err != nil {
		return 0, err
	}
	request := deviceRequest{flags: syscall.IFF_TUN | syscall.IFF_NO_PI}
	copy(request.name[:], name)
	_, _, errno := syscall.Syscall(syscall.SYS_IOCTL, uintptr(fd), syscall.TUNSETIFF, uintptr(unsafe.Pointer(&request)))
	if errno != 0 {
		return 0, errno
	}
	return fd, nil
}

// poll waits for input. Go's own timers would round the time up to a millisecond.
func poll(requests []pollRequest, limit time.Duration) {
	for i := range requests {
		requests[i].revents = 0
	}
	timeout := syscall.NsecToTimespec(limit.Nanoseconds())
	// An interrupted call only causes another turn of the loop.
	syscall.Syscall6(syscall.SYS_PPOLL, uintptr(unsafe.Pointer(&requests[0])), uintptr(len(requests)),
		uintptr(unsafe.Pointer(&timeout)), 0, 0, 0)
}

type emulator struct {
	network *network
	devices []int
	hosts   map[netip.Addr]int
	buffer  []byte
}

func (e *emulator) readPackets(from int) {
	for i := 0; i < packetsPerTurn; i++ {
		length, err := syscall.Read(e.devices[from], e.buffer)
		if err != nil {
			return
		}
		if length < ipHeaderBytes || e.buffer[0]>>4 != 4 {
			continue
		}
		destination, _ := netip.AddrFromSlice(e.buffer[destinationOffset:ipHeaderBytes])
		if to, ok := e.hosts[destination]; ok {
			e.network.send(from, to, append([]byte(nil), e.buffer[:length]...), time.Now())
		}
	}
}

func (e *emulator) deliverPackets() {
	for p := e.network.next(time.Now()); p != nil; p = e.network.next(time.Now()) {
		// A device that is down loses the packet.
		syscall.Write(e.devices[p.to], p.bytes)
	}
}

func (e *emulator) handleLine(line []byte) {
	if len(line) > 0 {
		var wanted conditions
		if err := json.Unmarshal(line, &wanted); err != nil {
			log.Fatalf("cannot read the conditions %s: %v", line, err)
		}
		e.network.conditions = wanted
	}
	fmt.Println(e.network.sentBytes, e.network.paddingBytes)
}

func main() {
	runtime.LockOSThread()
	// This needs a privilege, without which the emulator is only less precise.
	syscall.Setpriority(syscall.PRIO_PROCESS, 0, niceness)

	addresses := os.Args[1:]
	e := emulator{network: newNetwork(len(addresses)), hosts: map[netip.Addr]int{}, buffer: make([]byte, maxPacketBytes)}
	requests := []pollRequest{{fd: int32(syscall.Stdin), events: pollIn}}
	for host, address := range addresses {
		fd, err := createDevice(fmt.Sprintf("wan%d", host))
		if err != nil {
			log.Fatalf("cannot create a TUN device: %v", err)
		}
		e.devices = append(e.devices, fd)
		e.hosts[netip.MustParseAddr(address)] = host
		requests = append(requests, pollRequest{fd: int32(fd), events: pollIn})
	}
	e.handleLine(nil)

	// The caller waits for each answer, so the scanner never holds a second line.
	input := bufio.NewScanner(os.Stdin)
	for {
		poll(requests, e.network.untilNext(time.Now()))
		if requests[0].revents != 0 {
			if !input.Scan() {
				return
			}
			e.handleLine(input.Bytes())
		}
		for host, request := range requests[1:] {
			if request.revents != 0 {
				e.readPackets(host)
			}
		}
		e.deliverPackets()
	}
}
