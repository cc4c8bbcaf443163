package paxosd

import (
	"bytes"
	"errors"
	"io"
	"os"
	"strings"
	"sync/atomic"
	"unicode/utf8"
)

// encoding/json writes this for a lone surrogate: one U+FFFD for each of its three bytes.
const replacedSurrogate = "\ufffd\ufffd\ufffd"

// The same text as a client may write it in JSON, which a handler then decodes.
const escapedReplacement = `\ufffd\ufffd\ufffd`

const scanBytes = 64 << 10

var errReplacedSurrogate = errors.New("encoding/json has replaced a lone surrogate of a value with U+FFFD, so the " +
	"snapshot differs from the state; save strings with encoding/gob or as []byte")

// Whether the state of this process may contain a lone surrogate.
var hasHandledSurrogate atomic.Bool

// Whether the state may contain replacedSurrogate as a client's text.
var hasHandledReplacement atomic.Bool

// noteValue records that a handler receives the value.
func noteValue(value string) {
	if strings.Contains(value, replacedSurrogate) || strings.Contains(value, escapedReplacement) {
		hasHandledReplacement.Store(true)
	}
	if !utf8.ValidString(value) {
		hasHandledSurrogate.Store(true)
	}
}

// noteSnapshot records that the application loads the snapshot.
func noteSnapshot(path string) {
	if hasReplacedSurrogate(path) {
		hasHandledReplacement.Store(true)
	}
}

// checkSnapshot rejects a JSON snapshot that has lost a lone surrogate, because it would replace the log
// entries that still contain the value.
func checkSnapshot(path string) error {
	if hasHandledSurrogate.Load() && !hasHandledReplacement.Load() && hasReplacedSurrogate(path) {
		return errReplacedSurrogate
	}
	return nil
}

func hasReplacedSurrogate(path string) bool {
	file, err := os.Open(path)
	if err != nil {
		return false // the node reports a missing snapshot
	}
	defer file.Close()
	return isJSON(file) && contains(file, []byte(replacedSurrogate))
}

func isJSON(file io.ReaderAt) bool {
	var first [1]byte
	_, err := file.ReadAt(first[:], 0)
	return err == nil && bytes.ContainsAny(first[:], `{["`)
}

// contains searches in overlapping chunks, because a snapshot may be larger than the memory.
func contains(file io.ReaderAt, wanted []byte) bool {
	chunk := make([]byte, scanBytes+len(wanted))
	for offset := int64(0); ; offset += scanBytes {
		length, err := file.ReadAt(chunk, offset)
		if bytes.Contains(chunk[:length], wanted) {
			return true
		}
		if err != nil {
			return false
		}
	}
}
