package rhea

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	random "math/rand/v2"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

var temporaryStatuses = []int{408, 429, 500, 502, 503, 504}

type request struct {
	method, path string
	query        url.Values
	header       http.Header
	body         []byte
	once         bool          // a write that needs an Idempotency-Key
	wait         time.Duration // how long the gateway may hold the request
	result       any           // receives a JSON response
}

type response struct {
	header http.Header
	body   []byte
	sent   time.Time // no later than the attempt that was applied
}

func newRequest(method, path string) *request {
	return &request{method: method, path: "/v1/" + path, query: url.Values{}, header: http.Header{}, once: method != "GET"}
}

// keyRequest encodes the key, because proxies rewrite paths with "//" or "..".
func keyRequest(method, route, key string) *request {
	r := newRequest(method, route+"/"+base64.RawURLEncoding.EncodeToString([]byte(key)))
	r.query.Set("keyEncoding", "base64url")
	return r
}

// do sends the request until it has a final answer or ctx ends. Its error is always an *Error.
func (c *Client) do(ctx context.Context, r *request) (*response, error) {
	ctx, cancel := c.withDeadline(ctx)
	defer cancel()
	ctx, stop := c.untilClosed(ctx)
	defer stop()
	limit := attemptLimit(ctx) + r.wait
	var last *Error
	var sent time.Time
	unknown := false // whether any attempt may have been applied
	for attempt := 0; ctx.Err() == nil; attempt++ {
		if !unknown {
			sent = time.Now()
			if r.once {
				r.header.Set("Idempotency-Key", uuidV7(sent))
			}
		}
		turn := c.failures.Load()
		result, failure := c.attempt(ctx, r, turn, limit)
		if failure == nil {
			result.sent = sent
			return result, nil
		}
		unknown = r.once && (unknown || failure.MaybeApplied)
		if !failure.temporary {
			if failure.Status == 0 || failure.Code == "UNEXPECTED_RESPONSE" {
				c.failOver(turn, failure)
			}
			// These are the write's recorded result. Any other refusal says nothing about an earlier attempt.
			failure.MaybeApplied = unknown && sentinels[failure.Code] == nil
			return nil, failure
		}
		if ctx.Err() != context.Canceled {
			c.failOver(turn, failure)
		}
		if ctx.Err() == nil || last == nil {
			last = failure
		}
		sleep(ctx, max(backoff(attempt), failure.retryAfter))
	}
	failure := interrupted(ctx, last)
	failure.MaybeApplied = unknown
	return nil, failure
}

func (c *Client) attempt(ctx context.Context, r *request, turn uint64, limit time.Duration) (*response, *Error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	opened, failure := c.open(ctx, r, turn)
	if failure != nil {
		return nil, failure
	}
	defer opened.Body.Close()
	body, err := io.ReadAll(opened.Body)
	if err != nil {
		return nil, connectionError(err, true)
	}
	isValue := strings.HasPrefix(r.path, "/v1/kv/") && r.method != "DELETE"
	if isValue && opened.Header.Get("ETag") == "" || r.result != nil && json.Unmarshal(body, r.result) != nil {
		failure = unexpected(opened, body)
		failure.MaybeApplied = true
		return nil, failure
	}
	return &response{header: opened.Header, body: body}, nil
}

// open returns a successful response, whose body the caller must close.
func (c *Client) open(ctx context.Context, r *request, turn uint64) (*http.Response, *Error) {
	var connections atomic.Int32
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connections.Add(1) }})
	target := c.endpoints[turn%uint64(len(c.endpoints))] + r.path + "?" + r.query.Encode()
	outgoing, err := http.NewRequestWithContext(ctx, r.method, target, bytes.NewReader(r.body))
	if err != nil {
		return nil, invalid("%v", err)
	}
	maps.Copy(outgoing.Header, r.header)
	outgoing.Header.Set("User-Agent", "rhea-go/"+version)
	if outgoing.URL.Scheme == "https" {
		token, err := c.credentials.token()
		if err != nil {
			return nil, connectionError(err, false)
		}
		if token != "" {
			outgoing.Header.Set("Authorization", "Bearer "+token)
		}
	}
	incoming, err := c.http.Do(outgoing)
	if err != nil {
		// Without the URL, which may have a lock's handle.
		return nil, connectionError(fmt.Errorf("%s: %w", outgoing.URL.Host, errors.Unwrap(err)), connections.Load() > 0)
	}
	if incoming.StatusCode/100 == 2 {
		return incoming, nil
	}
	defer incoming.Body.Close()
	body, err := io.ReadAll(io.LimitReader(incoming.Body, 1<<20))
	if err != nil {
		return nil, connectionError(err, true)
	}
	failure := parseProblem(body)
	if failure == nil {
		failure = unexpected(incoming, body)
	}
	// net/http itself repeats a request with an Idempotency-Key if a reused connection breaks.
	failure.MaybeApplied = failure.MaybeApplied || connections.Load() > 1
	if seconds, err := strconv.Atoi(incoming.Header.Get("Retry-After")); err == nil && incoming.StatusCode == 429 {
		failure.retryAfter = time.Duration(seconds) * time.Second
	}
	return nil, failure
}

// failOver moves on to the next endpoint, once for all the requests that have failed on this one.
func (c *Client) failOver(turn uint64, failure *Error) {
	if c.failures.CompareAndSwap(turn, turn+1) && errors.Is(failure, context.DeadlineExceeded) {
		// Behind one address, the idle connections may lead to the same dead gateway.
		c.http.CloseIdleConnections()
	}
}

// parseProblem returns nil if the body is not from a gateway.
func parseProblem(body []byte) *Error {
	problem := newError("", "")
	if json.Unmarshal(body, problem) != nil || problem.Code == "" || problem.Status == 0 {
		return nil
	}
	problem.temporary = slices.Contains(temporaryStatuses, problem.Status)
	return problem
}

// unexpected describes a response from a proxy or from another kind of server.
func unexpected(incoming *http.Response, body []byte) *Error {
	failure := newError("UNEXPECTED_RESPONSE", fmt.Sprintf("%s answered %s: %.200q", incoming.Request.URL.Host, incoming.Status, body))
	failure.Status, failure.MaybeApplied = incoming.StatusCode, incoming.StatusCode >= 500
	failure.temporary = slices.Contains(temporaryStatuses, failure.Status)
	return failure
}

func connectionError(err error, maybeSent bool) *Error {
	failure := newError("UNAVAILABLE", err.Error())
	var untrusted *tls.CertificateVerificationError
	failure.cause, failure.MaybeApplied, failure.temporary = err, maybeSent, !errors.As(err, &untrusted)
	return failure
}

// attemptLimit leaves time to try another gateway if one hangs.
func attemptLimit(ctx context.Context) time.Duration {
	deadline, ok := ctx.Deadline()
	if !ok {
		return idleLimit
	}
	return min(max(time.Until(deadline)/5*2, time.Second), idleLimit)
}

// backoff grows from about 20 ms to about 1 s.
func backoff(failures int) time.Duration {
	limit := 20 * time.Millisecond << min(failures, 6)
	return limit/2 + random.N(limit/2)
}

func sleep(ctx context.Context, duration time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(duration):
	}
}

// uuidV7 follows RFC 9562, section 5.7.
func uuidV7(now time.Time) string {
	var id [16]byte
	binary.BigEndian.PutUint64(id[:], uint64(now.UnixMilli())<<16)
	rand.Read(id[6:])
	id[6], id[8] = id[6]&0x0f|0x70, id[8]&0x3f|0x80
	return fmt.Sprintf("%x-%x-%x-%x-%x", id[:4], id[4:6], id[6:8], id[8:10], id[10:])
}

// milliseconds rounds up, so that a positive duration stays positive.
func milliseconds(duration time.Duration) int64 {
	if duration <= 0 {
		return duration.Milliseconds()
	}
	return (duration - 1).Milliseconds() + 1
}

func formatMs(duration time.Duration) string { return strconv.FormatInt(milliseconds(duration), 10) }
