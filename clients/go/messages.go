package rhea

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
)

// batchType is the format of a batch's bodies (docs/internals/batches.md).
const batchType = "application/vnd.rhea.batch"

// maxResultBytes is above that of a transaction that gets 8 MiB and needs every byte escaped.
const maxResultBytes = 128 << 20

var errMalformed = errors.New("the response to a batch is malformed")

// message is a call as it stands in a batch. Its line lacks the session field and the line feed.
type message struct {
	line, body []byte
	hasSession bool
}

func encodeCall(r *request) message {
	line := make([]byte, 0, 48+len(r.key))
	line = append(append(append(line, r.method...), ' '), r.path...)
	if r.hasKey {
		line = appendEscaped(append(line, '/'), r.key)
	}
	if len(r.query) > 0 {
		line = append(append(line, '?'), r.query.Encode()...)
	}
	line = strconv.AppendInt(append(line, ' '), int64(len(r.body)), 10)
	for name, values := range r.header {
		for _, value := range values {
			line = append(line, " "+strings.ToLower(name)+":"+value...)
		}
	}
	return message{line, r.body, r.once}
}

// appendEscaped leaves slashes as they are, because no proxy rewrites the paths inside a batch.
func appendEscaped(line []byte, key string) []byte {
	for _, b := range []byte(key) {
		if b <= ' ' || b > '~' || b == '%' || b == '?' || b == '#' {
			line = append(line, '%', "0123456789ABCDEF"[b>>4], "0123456789ABCDEF"[b&15])
		} else {
			line = append(line, b)
		}
	}
	return line
}

// encodeBatch takes one of sessions for each call that has one.
func encodeBatch(calls []*call, sessions []string) []byte {
	size := 0
	for _, c := range calls {
		size += len(c.message.line) + 96 + len(c.message.body)
	}
	body := make([]byte, 0, size)
	for _, c := range calls {
		body = append(body, c.message.line...)
		if c.message.hasSession {
			body, sessions = append(append(body, " session:"...), sessions[0]...), sessions[1:]
		}
		body = append(append(body, '\n'), c.message.body...)
	}
	return body
}

// result is the answer to the call at index.
type result struct {
	index, status int
	retryAfter    string
	response
}

func readResult(results *bufio.Reader) (*result, error) {
	line, err := results.ReadSlice('\n')
	for err == nil && len(line) == 1 { // a heartbeat
		line, err = results.ReadSlice('\n')
	}
	if err != nil {
		return nil, fmt.Errorf("the response to a batch ended early: %w", err)
	}
	var next result
	var length int
	var word string
	rest := string(line[:len(line)-1])
	for _, number := range []*int{&next.index, &next.status, &length} {
		word, rest, _ = strings.Cut(rest, " ")
		if *number, err = strconv.Atoi(word); err != nil || *number < 0 || *number > maxResultBytes {
			return nil, errMalformed
		}
	}
	for field := range strings.SplitSeq(rest, " ") {
		switch name, value, _ := strings.Cut(field, ":"); name {
		case "etag":
			next.version = Version(strings.Trim(value, `"`))
		case "rhea-ttl-ms":
			next.ttlMs, _ = strconv.ParseInt(value, 10, 64)
		case "retry-after":
			next.retryAfter = value
		}
	}
	next.body = make([]byte, length)
	_, err = io.ReadFull(results, next.body)
	return &next, err
}

func (r *result) outcome() outcome {
	if r.status/100 == 2 {
		return outcome{response: &r.response}
	}
	failure := parseProblem(r.body, r.retryAfter)
	if failure == nil {
		failure = connectionError(errMalformed, true)
	}
	return outcome{failure: failure}
}
