package paxosd

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"regexp"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"unicode/utf8"

	"paxosd/internal/text"
)

const (
	// The environment variable that holds the default path of the client file.
	clientVariable = "PAXOSD_CLIENT"
	// The name expected in node certificates, at any address, unless the client file specifies another.
	nodeName = "paxosd"
	// Large enough for a corporate CA bundle of a few hundred kilobytes. Bounds the read if the path is
	// wrong.
	maxFileBytes = 1 << 20
	// Permission bits for users other than the owner and the group.
	others = 0o007
)

var (
	keyLine     = regexp.MustCompile(`(?m)^\s*pxk1\.`)
	tokenLine   = regexp.MustCompile(`(?m)^token (pxt1\.[\w.-]+)\s*$`)
	nameLine    = regexp.MustCompile(`(?m)^name ([\w.-]+)\s*$`)
	certificate = regexp.MustCompile(`(?m)^-----BEGIN CERTIFICATE-----$[^-]*^-----END CERTIFICATE-----$`)
	// Matches the tokens of roles that cannot open a session.
	readersToken = regexp.MustCompile(`^pxt1\.(read|app)\.`)
	aboutTokens  = regexp.MustCompile(`\b(token|TLS)\b`)
)

// identity is a client's token and TLS configuration.
type identity struct {
	token  string
	config *tls.Config
}

// credentials is a client file created by "paxosd key client". The file is checked for changes at each
// connection, so it can be replaced without a restart. Nil means unauthenticated plain text.
type credentials struct {
	path string
	mu   sync.Mutex
	// The last valid contents and the metadata of their file.
	last *identity
	from fs.FileInfo
}

// Client files by path, so that all clients of a process share one TLS context.
var files sync.Map

// findCredentials returns the client file at path, or by default the one in PAXOSD_CLIENT, or nil.
func findCredentials(path string, ignoreEnvironment bool) (*credentials, error) {
	if path == "" && !ignoreEnvironment {
		path = os.Getenv(clientVariable)
	}
	if path == "" {
		return nil, nil
	}
	if text.WithoutSecrets(path) != path {
		return nil, errors.New("expected the path of a client file but got a token; pass the file that contains it")
	}
	known, _ := files.LoadOrStore(path, &credentials{path: path})
	file := known.(*credentials)
	_, err := file.read()
	return file, err
}

// read reloads the file if it has changed. Its errors include the remedy.
func (c *credentials) read() (*identity, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	// Opening must not block if the path is a FIFO without a writer.
	file, err := os.OpenFile(c.path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("cannot read client file %s: no such file", c.path)
	} else if err != nil {
		return nil, fmt.Errorf("cannot read client file: %w", err)
	}
	defer file.Close()
	found, err := file.Stat()
	if err != nil {
		return nil, err
	}
	if c.last != nil && os.SameFile(found, c.from) && found.ModTime().Equal(c.from.ModTime()) &&
		found.Size() == c.from.Size() && found.Mode() == c.from.Mode() {
		return c.last, nil
	}
	if err := c.check(found); err != nil {
		return nil, err
	}
	contents, err := io.ReadAll(file)
	if err != nil {
		return nil, fmt.Errorf("cannot read client file: %w", err)
	}
	if !utf8.Valid(contents) {
		return nil, fmt.Errorf("%s is not UTF-8 text; save it as UTF-8", c.path)
	}
	read, err := c.parse(normalize(contents))
	if err != nil {
		return nil, err
	}
	c.last, c.from = read, found
	return read, nil
}

// newest is like read, but returns the last valid contents if the file has become unreadable.
func (c *credentials) newest() *identity {
	if read, err := c.read(); err == nil {
		return read
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.last
}

// readsOnly reports whether the role of the token forbids sessions.
func (c *credentials) readsOnly() bool {
	if c == nil {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return readersToken.MatchString(c.last.token)
}

func (c *credentials) check(found fs.FileInfo) error {
	switch {
	case !found.Mode().IsRegular():
		return fmt.Errorf("%s is not a file", c.path)
	case runtime.GOOS != "windows" && found.Mode().Perm()&others != 0:
		return fmt.Errorf("%s is accessible to other users; run: chmod o= %s", c.path, c.path)
	case found.Size() > maxFileBytes:
		return fmt.Errorf("%s is too large for a client file", c.path)
	}
	return nil
}

// normalize removes a byte-order mark, trailing whitespace and empty lines, and converts line endings to LF.
func normalize(contents []byte) []byte {
	contents = bytes.TrimPrefix(contents, []byte("\ufeff"))
	lines := bytes.FieldsFunc(contents, func(r rune) bool { return r == '\r' || r == '\n' })
	for i, line := range lines {
		lines[i] = bytes.TrimRight(line, " \t")
	}
	return bytes.Join(lines, []byte("\n"))
}

func (c *credentials) parse(contents []byte) (*identity, error) {
	if keyLine.Match(contents) {
		const how = `%s contains a cluster key, which is only for nodes; "paxosd key client" creates a client file from it`
		return nil, fmt.Errorf(how, c.path)
	}
	token, certificates := tokenLine.FindSubmatch(contents), certificate.FindAll(contents, -1)
	name := nodeName
	if other := nameLine.FindSubmatch(contents); other != nil {
		name = string(other[1])
	}
	if token == nil || certificates == nil && name == nodeName {
		const how = `%s is not a client file or is truncated: "paxosd key client" writes a line "token …" and certificates`
		return nil, fmt.Errorf(how, c.path)
	}
	// Without certificates, the system trust store applies.
	var roots *x509.CertPool
	if certificates != nil {
		roots = x509.NewCertPool()
		if !roots.AppendCertsFromPEM(bytes.Join(certificates, []byte("\n"))) {
			return nil, fmt.Errorf("the certificates in %s are invalid; copy the file again", c.path)
		}
	}
	config := &tls.Config{MinVersion: tls.VersionTLS13, RootCAs: roots, ServerName: name}
	return &identity{string(token[1]), config}, nil
}

// explain describes a connection error and its remedy.
func (c *credentials) explain(err error) string {
	var invalid x509.CertificateInvalidError
	var authority x509.UnknownAuthorityError
	var host x509.HostnameError
	var header tls.RecordHeaderError
	var own *net.OpError
	if c == nil {
		return reasonOf(err)
	}
	isEnd := errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET)
	switch {
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired:
		return "the node's certificate is expired or not yet valid; check the system clock"
	case errors.As(err, &authority), errors.As(err, &host), errors.As(err, &invalid):
		if name := c.newest().config.ServerName; name != nodeName {
			const how = "the node has no certificate for %s from a CA trusted by %s; start the node with --tls-cert and " +
				"--tls-key, or create the client file without --name"
			return fmt.Sprintf(how, name, c.path)
		}
		const how = "the node's certificate does not match %s: the file belongs to another cluster, or the cluster key was rotated"
		return fmt.Sprintf(how, c.path)
	// A node without a cluster key responds in plain text or not at all.
	case errors.As(err, &header), isEnd, !errors.As(err, &own) && strings.HasPrefix(err.Error(), "tls:"):
		return "TLS handshake failed: the node has no key and needs no client file, or this is not a paxosd node"
	}
	return reasonOf(err)
}

// reasonOf returns the cause of a network error without the address, which the caller adds.
func reasonOf(err error) string {
	if own, ok := errors.AsType[*net.OpError](err); ok {
		err = own.Err
	}
	if call, ok := errors.AsType[*os.SyscallError](err); ok {
		err = call.Err
	}
	return err.Error()
}

// advise adds the remedy to an authentication error if the client has no credentials.
func (c *credentials) advise(why problem) problem {
	if why.code == codeNotAllowed && c == nil && aboutTokens.MatchString(why.text) {
		why.text += `; specify a client file with "credentials", ` + clientVariable + " or --as"
	}
	return why
}
