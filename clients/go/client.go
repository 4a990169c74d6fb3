// Package rhea is a client for Rhea's native keys, over the gateway's HTTP API.
//
// A call is retried, through any of the gateways, until its context ends. A write is applied at most once however
// often it is sent. If it fails without [ErrOutcomeUnknown], it was not applied.
package rhea

import (
	"cmp"
	"context"
	"log/slog"
	"sync/atomic"
	"time"
)

const version = "0.7.0"

// Config says how to reach the gateways. With a RheaUser's Secret at /var/run/rhea, no field is required.
type Config struct {
	// Endpoints are the URLs of gateways or load balancers. The client uses one until it fails, and then the next.
	// Default: the URLs in RHEA_ENDPOINTS, or else those in the file endpoints of CredentialsDir.
	Endpoints []string
	// CredentialsDir holds any of the files ca.crt, token, and tls.crt with tls.key. They are read again as they
	// rotate, and used only with https. Default: RHEA_CREDENTIALS_DIR, or else /var/run/rhea, if it exists.
	// Without ca.crt, the system's CAs apply.
	CredentialsDir string
	// TokenFile has a token to log in with, such as a CI job's, and is read for each request. It needs https.
	// Default: RHEA_TOKEN_FILE, or else the file token of CredentialsDir.
	TokenFile string
	// User is the user that a token acts as: NAME.NAMESPACE of a RheaUser. Default: RHEA_USER.
	User string
	// Timeout limits a call whose context has no deadline, but not a wait for a lock or for changes. Default: 30 s.
	Timeout time.Duration
	// Logger is warned of outages that a watch or a wait for a lock outlasts. Default: slog.Default().
	Logger *slog.Logger
	// Trace, if set, is told of each request.
	Trace Trace
	// Traceparent, if set, returns the W3C traceparent of a request's context, or "". A store logs it if the call is slow.
	Traceparent func(context.Context) string
}

// Client is safe for concurrent use. Share one, because it sends concurrent calls together.
type Client struct {
	endpoints   []string
	failures    atomic.Uint64 // selects the endpoint
	credentials credentials
	bearer      bearer
	connections connections
	login       login
	timeout     time.Duration
	logger      *slog.Logger
	lifetime    context.Context
	close       context.CancelCauseFunc
	trace       Trace
	traceparent func(context.Context) string
	sessions    sessions
	calls       queue
	renewals    queue // so that no backlog of calls costs a lease
	lockWaiters lockWaiters
	feeds       feeds
}

// New checks the configuration. It does not connect.
func New(config Config) (*Client, error) {
	c := &Client{timeout: cmp.Or(config.Timeout, 30*time.Second), logger: cmp.Or(config.Logger, slog.Default())}
	if err := requireUnit("a Config.Timeout", c.timeout); err != nil {
		return nil, err
	}
	c.traceparent = config.Traceparent
	c.trace, c.calls.client, c.renewals.client, c.lockWaiters.queues = config.Trace, c, c, map[string]*lockQueue{}
	var err error
	if c.credentials, c.endpoints, err = locate(config); err != nil {
		return nil, err
	}
	if c.bearer, err = bearerOf(config, c.endpoints); err != nil {
		return nil, err
	}
	c.connections.credentials = c.credentials
	c.lifetime, c.close = context.WithCancelCause(context.Background())
	return c, nil
}

// Close ends all calls, watches and leases with [ErrClosed]. Locks and keys that it kept alive are left to expire.
// Its error is always nil.
func (c *Client) Close() error {
	c.close(ErrClosed)
	c.connections.closeIdle()
	return nil
}

// untilClosed returns a context that also ends with the client.
func (c *Client) untilClosed(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	if c.lifetime.Err() != nil {
		cancel(ErrClosed)
	}
	stop := context.AfterFunc(c.lifetime, func() { cancel(ErrClosed) })
	return ctx, func() { stop(); cancel(nil) }
}

// withDeadline adds the default timeout to a context that has no deadline.
func (c *Client) withDeadline(ctx context.Context) (context.Context, context.CancelFunc) {
	if _, ok := ctx.Deadline(); ok {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, c.timeout)
}
