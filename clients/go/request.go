package rhea

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	random "math/rand/v2"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

// proxyOutages are the statuses of a proxy that are worth a retry. A gateway says so itself.
var proxyOutages = []int{408, 429, 500, 502, 503, 504}

// noTurn stands for no gateway, in the outcome of a call that was not sent.
const noTurn = math.MaxUint64

type request struct {
	method, path string
	key          string // follows the path
	hasKey       bool
	query        url.Values
	header       http.Header
	body         []byte
	result       any           // receives a JSON response
	isBatched    bool          // or else it is an HTTP request of its own
	lease        *Lease        // set for its renewal
	once         bool          // a write that must not be applied twice
	wait         time.Duration // how long the gateway may hold the request
	refusal      *Error        // if set, it is not sent
	prepare      func()        // if set, it is called before each attempt

	// These last over all attempts of a write.
	identity identity
	sent     time.Time // no later than the attempt that was applied
	unknown  bool      // whether any attempt may have been applied
}

type response struct {
	header  http.Header // only of a request of its own
	version Version
	ttlMs   int64
	body    []byte
}

func newRequest(method, path string) *request {
	isWrite := method != "GET"
	return &request{method: method, path: "/v1/" + path, query: url.Values{}, header: http.Header{}, once: isWrite, isBatched: isWrite}
}

func keyRequest(method, route, key string) *request {
	r := newRequest(method, route)
	r.key, r.hasKey, r.isBatched = key, true, true
	return r
}

// target encodes the key, because proxies rewrite paths with "//" or "..".
func (r *request) target() string {
	if !r.hasKey {
		return strings.TrimSuffix(r.path+"?"+r.query.Encode(), "?")
	}
	key := base64.RawURLEncoding.EncodeToString([]byte(r.key))
	return strings.TrimSuffix(r.path+"/"+key+"?keyEncoding=base64url&"+r.query.Encode(), "&")
}

// do sends the request until it has a final answer or ctx ends. Its error is always an *Error.
func (c *Client) do(ctx context.Context, r *request) (*response, error) {
	if r.once {
		defer c.sessions.end(&r.identity)
	}
	return c.retry(ctx, r)
}

// retry is do, but a write keeps its identity for another call, so the caller must end that.
func (c *Client) retry(ctx context.Context, r *request) (_ *response, err error) {
	if r.refusal != nil {
		return nil, r.refusal
	}
	if c.trace != nil {
		if end := c.trace(ctx, r.describe()); end != nil {
			defer func() { end(err) }()
		}
	}
	c.setTraceparent(ctx, r)
	ctx, cancel := c.withDeadline(ctx)
	defer cancel()
	ctx, stop := c.untilClosed(ctx)
	defer stop()
	limit, started := attemptLimit(ctx)+r.wait, time.Now()
	var last *Error
	for attempt := 0; ctx.Err() == nil; attempt++ {
		if !r.unknown {
			r.sent = time.Now()
		}
		thisLimit := limit
		if r.lease != nil {
			thisLimit = renewalLimit(ctx, started, limit)
		}
		result := c.attempt(ctx, r, thisLimit)
		failure := result.failure
		if failure == nil || failure.outcome == outcomeFinal {
			c.login.accept()
		}
		if failure == nil {
			return result.response, nil
		}
		if failure.user != "" && r.header.Get("User") == "" {
			r.header.Set("User", failure.user)
			r.unknown = false // every copy without the name is refused
			continue
		}
		if failure.issueAtMs > 0 && r.once && c.sessions.correctClock(&r.identity, r.sent, failure.issueAtMs, failure.rememberedMs) {
			last = failure
			sleep(ctx, backoff(attempt)/4)
			continue
		}
		// A gateway speaks only for its own attempt, and a proxy may have sent the request to another before.
		mayDiffer := failure.Status != 0 && failure.outcome != outcomeInvalid
		r.unknown = r.once && (r.unknown || failure.MaybeApplied || mayDiffer)
		if !failure.temporary {
			if failure.Status == 0 || failure.Code == "UNEXPECTED_RESPONSE" || failure.Code == "UNKNOWN_PATH" {
				c.failOver(result.turn, failure)
			}
			failure.MaybeApplied = r.unknown && failure.outcome != outcomeFinal
			return nil, failure
		}
		if ctx.Err() != context.Canceled {
			c.failOver(result.turn, failure)
		}
		if ctx.Err() == nil || last == nil {
			last = failure
		}
		if r.lease != nil {
			r.lease.setFailure(last)
		}
		sleep(ctx, max(backoff(attempt), failure.retryAfter))
		if r.lease != nil && ctx.Err() == nil && failure.Status != http.StatusTooManyRequests {
			c.connections.closeIdle() // behind one address, only a new connection can reach another gateway
		}
	}
	failure := interrupted(ctx, last)
	failure.MaybeApplied = r.unknown
	return nil, failure
}

func (c *Client) attempt(ctx context.Context, r *request, limit time.Duration) (result outcome) {
	if r.prepare != nil {
		r.prepare()
	}
	switch {
	case r.lease != nil:
		result = c.renewals.attempt(ctx, r, limit)
	case r.isBatched:
		result = c.calls.attempt(ctx, r, limit)
	default:
		result = c.attemptAlone(ctx, r, limit)
	}
	if result.failure == nil && r.result != nil && json.Unmarshal(result.response.body, r.result) != nil {
		result.failure = newError("UNEXPECTED_RESPONSE", fmt.Sprintf("the response is not JSON: %.200q", result.response.body))
		result.failure.MaybeApplied = true
	}
	return result
}

// A proxy that compresses may add W/ or a suffix.
var etag = regexp.MustCompile(`^(?:W/)?"(v\w+-\w+)(?:-gzip|-br|-zstd)?"$`)

func (c *Client) attemptAlone(ctx context.Context, r *request, limit time.Duration) outcome {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	turn := c.failures.Load()
	opened, failure := c.open(ctx, r, turn)
	if failure != nil {
		return outcome{failure: failure, turn: turn}
	}
	defer opened.Body.Close()
	var body bytes.Buffer
	body.Grow(int(min(max(opened.ContentLength, 0), maxResultBytes)) + bytes.MinRead)
	if _, err := body.ReadFrom(opened.Body); err != nil {
		return outcome{failure: connectionError(err, true), turn: turn}
	}
	got := &response{header: opened.Header, body: body.Bytes()}
	// A value of the past has no ETag.
	if r.path == "/v1/kv" && r.hasKey && opened.Header.Get("Rhea-At") == "" {
		tag := etag.FindStringSubmatch(opened.Header.Get("ETag"))
		if tag == nil {
			return outcome{failure: unexpected(opened, got.body), turn: turn}
		}
		got.version = Version(tag[1])
		got.ttlMs, _ = strconv.ParseInt(opened.Header.Get("Rhea-Ttl-Ms"), 10, 64) // absent without a TTL
	}
	return outcome{response: got, turn: turn}
}

// open returns a successful response, whose body the caller must close.
func (c *Client) open(ctx context.Context, r *request, turn uint64) (*http.Response, *Error) {
	var connections atomic.Int32
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connections.Add(1) }})
	target := c.endpoint(turn) + r.target()
	outgoing, err := http.NewRequestWithContext(ctx, r.method, target, bytes.NewReader(r.body))
	if err != nil {
		return nil, invalid("%v", err)
	}
	if r.prepare != nil {
		// Or net/http would repeat it by itself, with outdated parameters, when a reused connection breaks.
		outgoing.Body, outgoing.GetBody = io.NopCloser(bytes.NewReader(r.body)), nil
	}
	maps.Copy(outgoing.Header, r.header)
	outgoing.Header.Set("User-Agent", "rhea-go/"+version)
	if outgoing.URL.Scheme == "https" {
		token, err := c.bearer.token(c.credentials)
		if err != nil {
			return nil, connectionError(err, false)
		}
		if token != "" {
			outgoing.Header.Set("Authorization", "Bearer "+token)
		}
		if c.bearer.user != "" {
			outgoing.Header.Set("Rhea-User", c.bearer.user)
		}
	}
	incoming, err := c.connections.client().Do(outgoing)
	if err != nil {
		// Without the URL, which has a key.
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
	failure := parseProblem(body, incoming.Header.Get("Retry-After"))
	if failure == nil {
		failure = unexpected(incoming, body)
	}
	return nil, failure
}

func (c *Client) endpoint(turn uint64) string { return c.endpoints[turn%uint64(len(c.endpoints))] }

// failOver moves on to the next endpoint, once for all the requests that have failed on this one.
func (c *Client) failOver(turn uint64, failure *Error) {
	if c.failures.CompareAndSwap(turn, turn+1) && errors.Is(failure, context.DeadlineExceeded) {
		// Behind one address, the idle connections may lead to the same dead gateway.
		c.connections.closeIdle()
	}
}

// parseProblem returns nil if the body is not from a gateway.
func parseProblem(body []byte, retryAfter string) *Error {
	problem := newError("", "")
	wire := struct {
		*Error
		IssueAt, RememberedMs int64
		LoginRefused          bool
		User, Outcome         string
		Retryable             *bool
	}{Error: problem}
	if json.Unmarshal(body, &wire) != nil || problem.Code == "" || problem.Status == 0 {
		return nil
	}
	problem.outcome, problem.temporary = wire.Outcome, slices.Contains(proxyOutages, problem.Status)
	if wire.Retryable != nil { // a proxy may write problems too
		problem.temporary = *wire.Retryable
	}
	problem.issueAtMs, problem.rememberedMs = wire.IssueAt, wire.RememberedMs
	problem.loginRefused, problem.user = wire.LoginRefused, wire.User
	if seconds, err := strconv.Atoi(retryAfter); err == nil && problem.Status == 429 {
		problem.retryAfter = time.Duration(seconds) * time.Second
	}
	return problem
}

// unexpected describes a response from a proxy or from another kind of server.
func unexpected(incoming *http.Response, body []byte) *Error {
	failure := newError("UNEXPECTED_RESPONSE", fmt.Sprintf("%s answered %s: %.200q", incoming.Request.URL.Host, incoming.Status, body))
	failure.Status, failure.MaybeApplied = incoming.StatusCode, incoming.StatusCode >= 500
	failure.temporary = slices.Contains(proxyOutages, failure.Status)
	return failure
}

func connectionError(err error, maybeSent bool) *Error {
	failure := newError("UNAVAILABLE", err.Error())
	_, isUntrusted := errors.AsType[*tls.CertificateVerificationError](err)
	failure.cause, failure.MaybeApplied, failure.temporary = err, maybeSent, !isUntrusted
	failure.loginRefused = isUntrusted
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

// renewalLimit keeps the attempts short in the first half of a renewal's time, because behind one address each of them
// may reach the same gateway that hangs. The second half has the usual limit, for a cluster that is merely slow.
func renewalLimit(ctx context.Context, started time.Time, usual time.Duration) time.Duration {
	deadline, _ := ctx.Deadline()
	total := deadline.Sub(started)
	if short := max(total/16, time.Second); time.Since(started)+short <= total/2 {
		return min(short, usual)
	}
	return usual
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

// milliseconds rounds up, so that a positive duration stays positive.
func milliseconds(duration time.Duration) int64 {
	if duration <= 0 {
		return duration.Milliseconds()
	}
	return (duration - 1).Milliseconds() + 1
}

func formatMs(duration time.Duration) string { return strconv.FormatInt(milliseconds(duration), 10) }
