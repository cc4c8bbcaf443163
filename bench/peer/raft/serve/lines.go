package serve

import (
	"bytes"
	"errors"
	"fmt"
	"strconv"
)

// The fixed parts of the load generator's requests, in order. Requests are sliced instead of parsed, so that
// reading them costs these servers almost nothing.
var (
	hello       = []byte(`{"type":11`)
	beforeNo    = []byte(`"no":`)
	beforeKey   = []byte(`\"key\":\"`)
	beforeValue = []byte(`\",\"value\":\"`)
	afterPut    = []byte(`\"}"}}`)
	afterGet    = []byte(`\"}"},"read":true}`)
)

// request is a client request. Its slices point into the input line.
type request struct {
	no uint64
	// Set for a get.
	key []byte
	// Set for a put: the key and the value, with the quotes between them.
	command []byte
}

var errUnreadable = errors.New("not a request of the load generator")

func readRequest(line []byte) (request, error) {
	_, rest, hasNo := bytes.Cut(line, beforeNo)
	digits, rest, hasMore := bytes.Cut(rest, []byte(","))
	_, pair, hasKey := bytes.Cut(rest, beforeKey)
	if !hasNo || !hasMore || !hasKey {
		return request{}, errUnreadable
	}
	no, err := strconv.ParseUint(string(digits), 10, 64)
	if err != nil {
		return request{}, fmt.Errorf("%w: %v", errUnreadable, err)
	}
	if key, isGet := bytes.CutSuffix(pair, afterGet); isGet {
		return request{no: no, key: key}, nil
	}
	if command, isPut := bytes.CutSuffix(pair, afterPut); isPut {
		return request{no: no, command: command}, nil
	}
	return request{}, errUnreadable
}

// appendAnswer appends the response of paxosd's key-value application to a put or a get. A nil value means
// "not found".
func appendAnswer(to []byte, no uint64, value []byte) []byte {
	to = append(to, `{"type":8,"request":{"no":`...)
	to = strconv.AppendUint(to, no, 10)
	if value == nil {
		return append(to, `},"value":"{\"ok\":false,\"error\":\"not found\"}"}`+"\n"...)
	}
	to = append(to, `},"value":"{\"ok\":true,\"value\":\"`...)
	to = append(to, value...)
	return append(to, `\"}"}`+"\n"...)
}

// appendSession appends the response to a connect request.
func appendSession(to []byte, id int64) []byte {
	return fmt.Appendf(to, `{"type":10,"request":{"id":%d,"no":1}}`+"\n", id)
}
