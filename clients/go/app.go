package paxosd

import (
	"bufio"
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"runtime/debug"
	"strings"
	"sync"
	"time"
)

// Handler handles one value and returns the response. It must be deterministic: the same values in the same
// order produce the same responses on every node and in every replay. Do not depend on the clock, randomness,
// map iteration order, or files and network resources that other processes change.
//
// An [AppError] rejects the value. Any other error or a panic terminates the process, on every node and after
// every restart, so no client input may cause one.
//
// A value may contain a lone surrogate, as three bytes that are not valid UTF-8. encoding/json cannot save
// such a string, so use encoding/gob, or reject the value unless [unicode/utf8.ValidString] holds.
type Handler func(value string, request AppRequest) (string, error)

// App is a replicated application.
type App struct {
	// Handle receives every value of the log, in order.
	Handle Handler
	// Read handles a value from [Client.Read] and must not change the state. Every value below the request's
	// entry has been applied. An error or a panic fails only that read. If Read is nil, reads are logged and
	// passed to Handle.
	Read Handler
	// Save writes the complete state to the given snapshot file, and Load restores it from there before any
	// value is handled. Without them, the log is never compacted and is replayed in full at every start.
	// Save may return the result of [InBackground], and may be wrapped by [WithDigest].
	Save, Load func(path string) error
	// First is the first entry to receive, for an application that commits its own database. Prefer
	// [RunWithDatabase].
	First uint64
	// Credentials is the path of a client file with the role app, needed to connect to the client port of a
	// node with a cluster key. Default: the environment variable PAXOSD_CLIENT.
	Credentials string
}

// TimedHandler is the [Handler] of a [TimedApp]. The timestamp of the request is its only clock.
type TimedHandler func(value string, request TimedRequest) (string, error)

// TimedApp is an [App] that also uses time, alarms and outbound calls.
type TimedApp struct {
	Handle TimedHandler
	// Later handles an expired alarm ([TimedRequest.Later]) or the result of a call ([TimedRequest.Call]).
	Later       func(value string, request TimedRequest) error
	Read        TimedHandler
	Save, Load  func(path string) error
	Credentials string
}

// timed adapts the application to handlers that ignore the time.
func (app App) timed() TimedApp {
	return TimedApp{
		Handle: app.Handle.timed(), Read: app.Read.timed(), Save: app.Save, Load: app.Load, Credentials: app.Credentials,
	}
}

func (handle Handler) timed() TimedHandler {
	if handle == nil {
		return nil
	}
	return func(value string, request TimedRequest) (string, error) { return handle(value, request.AppRequest) }
}

// AppError rejects a value. The response is "error: " followed by this text, on every node.
type AppError string

func (e AppError) Error() string { return string(e) }

// Refuse returns an [AppError] formatted by [fmt.Sprintf].
func Refuse(format string, arguments ...any) error {
	return AppError(fmt.Sprintf(format, arguments...))
}

// InBackground is returned by a Save that has only captured the state. The function write then writes the file
// in another goroutine while later values are handled, and must not see their changes.
func InBackground(write func() error) error {
	return backgroundSave(write)
}

type backgroundSave func() error

func (backgroundSave) Error() string { return "the result of InBackground must be returned by Save" }

// WithDigest returns the Save of an application whose snapshots can have different bytes for equal states.
// Given the file that save has completed, digest returns text or bytes that are equal for equal states. The
// nodes compare its hash instead of the file. After [InBackground], it runs in that goroutine.
//
// Only the SDK may call the returned function.
func WithDigest[Digest ~string | ~[]byte](
	save func(path string) error, digest func(path string) (Digest, error),
) func(path string) error {
	return func(path string) error {
		return &digestedSave{result: save(path), digest: func() ([]byte, error) {
			result, err := digest(path)
			return []byte(result), err
		}}
	}
}

// digestedSave carries the digest function in the result of Save. A new field of [App] would break the programs
// whose literals have no field names.
type digestedSave struct {
	result error
	digest func() ([]byte, error)
}

func (*digestedSave) Error() string { return "the result of WithDigest must be used as Save" }

// hash returns the hash of the application's digest. It is empty if there is none, which does not fail the save.
func (d *digestedSave) hash(path string) string {
	if d == nil {
		return ""
	}
	var result []byte
	if err := recovering(func() (err error) { result, err = d.digest(); return err }); err != nil {
		fmt.Fprintf(os.Stderr, "cannot compute the digest of %s: %s\n", path, err)
		return ""
	}
	return fmt.Sprintf("%x", sha256.Sum256(result))
}

// AppAddress reads the node's address from -paxos_addr=A -paxos_port=P (one or two dashes, = or a space), or
// else from the environment variables PAXOS_ADDR and PAXOS_PORT.
func AppAddress(arguments []string) (string, error) {
	host, port := readFlag(arguments, "paxos_addr"), readFlag(arguments, "paxos_port")
	if host == "" {
		host = os.Getenv("PAXOS_ADDR")
	}
	if port == "" {
		port = os.Getenv("PAXOS_PORT")
	}
	if host == "" || port == "" {
		return "", errors.New("missing node address: pass -paxos_addr=A -paxos_port=P, or set PAXOS_ADDR and PAXOS_PORT")
	}
	return net.JoinHostPort(strings.Trim(host, "[]"), port), nil
}

func readFlag(arguments []string, name string) string {
	for i, argument := range arguments {
		flag, value, hasValue := strings.Cut(argument, "=")
		if flag != "-"+name && flag != "--"+name {
			continue
		}
		if !hasValue && i+1 < len(arguments) {
			return arguments[i+1]
		}
		return value
	}
	return ""
}

// RunApp runs an application process: it parses the flags, serves the node and exits. The exit code is 0 when
// the node closes the connection, and 1, with the reason on standard error, when the node is unreachable or
// the handler fails.
func RunApp(app App) {
	run(func(node string) error { return ServeApp(context.Background(), node, app) })
}

// RunTimedApp is [RunApp] for a [TimedApp].
func RunTimedApp(app TimedApp) {
	run(func(node string) error { return ServeTimedApp(context.Background(), node, app) })
}

func run(serve func(node string) error) {
	node, err := AppAddress(os.Args[1:])
	if err == nil {
		err = serve(node)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
}

// ServeApp connects to a node as its application and handles every value of the log in order, until the
// connection closes or the context is done. It returns an error if the node is unreachable or the handler
// fails.
func ServeApp(ctx context.Context, node string, app App) error {
	return app.timed().connect(ctx, node, app.First, nil)
}

// ServeTimedApp is [ServeApp] for a [TimedApp].
func ServeTimedApp(ctx context.Context, node string, app TimedApp) error {
	if app.Later == nil {
		return errLacksLater
	}
	return app.connect(ctx, node, 0, nil)
}

var errLacksLater = errors.New("a TimedApp needs a Later handler; add one or use App")

// connect serves the log from the given entry. The transaction is nil without a [Database].
func (app TimedApp) connect(ctx context.Context, node string, entry uint64, tx *transaction) error {
	if (app.Save == nil) != (app.Load == nil) {
		return errors.New("Save and Load must be provided together")
	}
	at, err := parseServers(node)
	if err != nil {
		return err
	}
	own, err := findCredentials(app.Credentials, false)
	if err != nil {
		return err
	}
	var shown *identity
	first := message{Type: typeClientApp, Entry: entry, Reads: app.Read != nil, Saves: app.Save != nil}
	if app.Later != nil {
		first.Later = jsonTrue
	}
	if tx != nil {
		token, err := tx.resume()
		if err != nil {
			return err
		}
		first.Resume = literal(token)
	}
	hello := append(message{Type: typeClientConnectRequest}.line(), first.line()...)
	if own != nil {
		// With a token, no session is opened: none is needed, and the role app permits none.
		shown = own.newest()
		first.Token = shown.token
		hello = first.line()
	}
	socket, raw, err := dial(ctx, at[0], shown)
	if err != nil {
		return fmt.Errorf("cannot connect to the node at %s: %s", at[0], own.explain(err))
	}
	ended := make(chan struct{})
	defer close(ended)
	go func() {
		select {
		case <-ctx.Done():
		case <-ended:
		}
		raw.Close()
	}()
	answers := &responseWriter{buffer: bufio.NewWriterSize(socket, 64<<10)}
	answers.Write(hello)
	if err := app.serve(bufio.NewReaderSize(socket, 64<<10), answers, tx); err != nil {
		flushAndClose(socket, answers)
		return err
	}
	return ctx.Err()
}

// responseWriter buffers whole lines. A background save uses it from another goroutine.
type responseWriter struct {
	lock   sync.Mutex
	buffer *bufio.Writer
}

func (w *responseWriter) Write(lines []byte) {
	w.lock.Lock()
	defer w.lock.Unlock()
	w.buffer.Write(lines) // Flush reports an error
}

func (w *responseWriter) Flush() error {
	w.lock.Lock()
	defer w.lock.Unlock()
	return w.buffer.Flush()
}

// Time limit for flushing the last responses of a failing application.
const finalFlushTimeout = time.Second

// flushAndClose delivers the responses that preceded a failure. It drains the input, because closing a socket
// with unread data resets the connection and can discard them.
func flushAndClose(socket net.Conn, answers *responseWriter) {
	socket.SetDeadline(time.Now().Add(finalFlushTimeout))
	if half, ok := socket.(interface{ CloseWrite() error }); ok && answers.Flush() == nil && half.CloseWrite() == nil {
		io.Copy(io.Discard, socket)
	}
}

// Maximum batching delay, so that a slow handler does not hold back earlier responses.
const maxBatchDelay = 10 * time.Millisecond

func (app TimedApp) serve(node *bufio.Reader, answers *responseWriter, tx *transaction) error {
	for began := time.Now(); ; {
		// The responses to values that arrived together are sent in one write.
		leave := !hasLine(node) || time.Since(began) > maxBatchDelay
		if leave && answers.Flush() != nil {
			return nil
		}
		line, err := nextLine(node)
		if leave {
			began = time.Now()
		}
		if errors.Is(err, errTooLong) {
			return err
		} else if err != nil {
			return nil
		}
		messages, err := readLine(line)
		if err != nil {
			return err
		}
		for _, m := range messages {
			// A save can take minutes, and the earlier responses must not wait for it.
			if m.Save != "" && answers.Flush() != nil {
				return nil
			}
			if err := app.take(m, answers, tx); err != nil {
				return err
			}
		}
	}
}

// hasLine reports whether a complete line is buffered.
func hasLine(reader *bufio.Reader) bool {
	arrived, _ := reader.Peek(reader.Buffered())
	return bytes.IndexByte(arrived, '\n') >= 0
}

const readFailed = "the read handler failed"

func (app TimedApp) take(m *message, answers *responseWriter, tx *transaction) (err error) {
	if m.Type == typeError {
		fmt.Fprintln(os.Stderr, "error from the node:", string(m.Error))
	}
	if m.Type != typeLogResponse {
		return nil
	}
	handle := func(m *message) (*message, error) {
		if m.Save != "" || m.Load != "" {
			return app.saveOrLoad(m, answers), nil
		}
		return app.apply(m)
	}
	var answer *message
	if tx == nil {
		answer, err = handle(m)
	} else {
		answer, err = tx.serve(m, handle)
	}
	if err == nil && answer != nil {
		answers.Write(answer.line())
	}
	return err
}

// apply handles a write or a read, and returns the response if one is due.
func (app TimedApp) apply(m *message) (*message, error) {
	answer := message{Type: typeAppResponse, Entry: m.Entry, Read: m.Read}
	if app.Later != nil && m.TimeMs == 0 {
		return nil, errors.New("the Later handler needs timestamps, which this older node does not send; upgrade the node")
	}
	if !m.Read {
		noteValue(string(m.Value))
		noteValue(string(m.Answer))
	}
	request := requestOf(m)
	if app.Later != nil && !m.Read {
		request.actions = &pendingActions{}
	}
	value, err := attempt(app.handlerOf(m), string(m.Value), request)
	if refusal, ok := errors.AsType[AppError](err); ok {
		value = "error: " + refusal.Error()
	} else if errors.Is(err, errActionLimit) || errors.Is(err, errValueLimit) {
		fmt.Fprintf(os.Stderr, "the handler stopped at entry %d: %s\n", m.Entry, err)
		value = "error: " + err.Error()
		request.actions.fields(&answer)
	} else if err != nil && m.Read {
		// A read changes no state, so the process can continue. Clients do not receive the details.
		fmt.Fprintf(os.Stderr, "%s: %s\n", readFailed, err)
		value = "error: " + readFailed
	} else if err != nil {
		return nil, fmt.Errorf("the handler failed at entry %d: %w", m.Entry, err)
	} else {
		value = request.actions.fit(value)
		request.actions.fields(&answer)
	}
	if m.Request.Noset {
		return nil, nil
	}
	answer.Request = &asked{ID: m.Request.ID, No: m.Request.No}
	answer.Value = literal(value)
	return &answer, nil
}

// handlerOf returns the handler for a message.
func (app TimedApp) handlerOf(m *message) TimedHandler {
	switch {
	case app.Later != nil && bytes.Equal(m.Later, jsonTrue):
		return func(value string, request TimedRequest) (string, error) { return "", app.Later(value, request) }
	case m.Read && app.Read != nil:
		return app.Read
	}
	return app.Handle
}

// saveOrLoad saves or loads a snapshot and returns the response. That of a background save is sent later.
func (app TimedApp) saveOrLoad(m *message, answers *responseWriter) *message {
	err := recovering(func() error {
		if app.Save == nil {
			return errors.New("the application has no save and load handlers")
		}
		if m.Save != "" {
			return app.Save(string(m.Save))
		}
		noteSnapshot(string(m.Load))
		return app.Load(string(m.Load))
	})
	digested, hasDigest := errors.AsType[*digestedSave](err)
	if hasDigest {
		err = digested.result
	}
	var write backgroundSave
	if m.Save == "" || !errors.As(err, &write) {
		return fileResponse(m, err, digested)
	}
	go func() {
		answers.Write(fileResponse(m, recovering(write), digested).line())
		answers.Flush()
	}()
	return nil
}

// fileResponse reports the result of a save or a load.
func fileResponse(m *message, err error, digested *digestedSave) *message {
	answer := message{Type: typeAppResponse, Entry: m.Entry, Save: m.Save, Load: m.Load}
	if err == nil && m.Save != "" {
		err = checkSnapshot(string(m.Save))
	}
	if err != nil {
		fmt.Fprintf(os.Stderr, "cannot save or load the snapshot at entry %d: %s\n", m.Entry, err)
		answer.Value = literal(err.Error())
	} else {
		answer.Digest = digested.hash(string(m.Save))
	}
	return &answer
}

// recovering converts a panic in a save or a load to an error, after which the node retries.
func recovering(step func() error) (err error) {
	defer func() {
		if reason := recover(); reason != nil {
			os.Stderr.Write(debug.Stack())
			err = fmt.Errorf("panic: %v", reason)
		}
	}()
	return step()
}

// attempt converts a panic to an error, so that earlier responses are still sent.
func attempt(handle TimedHandler, value string, request TimedRequest) (answer string, err error) {
	defer func() {
		if reason := recover(); reason == errActionLimit {
			err = errActionLimit
		} else if reason == errValueLimit {
			err = errValueLimit
		} else if reason != nil {
			err = fmt.Errorf("panic: %v\n%s", reason, debug.Stack())
		}
	}()
	return handle(value, request)
}
