package rhea

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

// Lease is a lock or a key that is renewed every third of its TTL, until it is released or lost.
//
// It is lost when a renewal is refused, or when 95% of the TTL have passed since the last successful renewal was
// sent, on the monotonic or the wall clock. That is before the cluster lets it expire, even if the machine was suspended.
type Lease struct {
	client *Client
	name   string
	ttl    time.Duration
	renew  func(context.Context) (validUntil time.Time, err error)
	remove func(context.Context) error

	ctx     context.Context
	end     context.CancelCauseFunc
	release func() error

	mutex      sync.Mutex
	validUntil time.Time
	failure    error // of the last attempt to renew
}

// trusted leaves 5% for clocks that run at different rates.
func trusted(ttl time.Duration) time.Duration { return ttl / 20 * 19 }

// start renews first if the grant was slow to arrive, so that the caller gets a lease with time left.
func (l *Lease) start(ctx context.Context) error {
	l.ctx, l.end = context.WithCancelCause(l.client.lifetime)
	l.release = sync.OnceValue(l.releaseOnce)
	for l.untilRenewal() <= 0 {
		validUntil, err := l.renew(ctx)
		if err != nil {
			l.end(err)
			go l.release() // if this fails, the lease expires
			return err
		}
		if l.validUntil = validUntil; since(validUntil) < 0 {
			break
		}
	}
	l.failure = nil
	go l.keepRenewing()
	go func() {
		for l.Err() == nil {
			sleep(l.ctx, min(l.remaining(), time.Second)) // timers stand still in a suspension
		}
	}()
	return nil
}

func (l *Lease) remaining() time.Duration {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	return -since(l.validUntil)
}

func (l *Lease) untilRenewal() time.Duration { return l.remaining() - trusted(l.ttl) + l.ttl/3 }

// renewal is safe to repeat.
func (l *Lease) renewal(method, route, key string) *request {
	r := keyRequest(method, route, key)
	r.once, r.lease = false, l
	return r
}

// setFailure lets Err name the cause while a renewal is still being retried.
func (l *Lease) setFailure(failure error) {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	l.failure = failure
}

func (l *Lease) keepRenewing() {
	for failures := 0; ; {
		if sleep(l.ctx, l.untilRenewal()); l.Err() != nil {
			return
		}
		ctx, cancel := context.WithTimeout(l.ctx, l.remaining())
		validUntil, err := l.renew(ctx)
		cancel()
		l.mutex.Lock()
		if l.failure = err; err == nil && since(l.validUntil) < 0 {
			l.validUntil = validUntil
		}
		l.mutex.Unlock()
		if errors.Is(err, ErrLeaseLost) {
			l.end(err)
		} else if err == nil {
			failures = 0
		} else { // such as a full disk or an expired token, which may pass in time
			failures++
			sleep(l.ctx, backoff(failures))
		}
	}
}

// Context ends when the lease does, with [Lease.Err] as its cause. Do the protected work under it.
func (l *Lease) Context() context.Context { return l.ctx }

// Err is nil while the lease holds, and then [ErrLeaseLost], [ErrReleased] or [ErrClosed]. It reads the clock, so it
// is right even just after the process was paused.
func (l *Lease) Err() error {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	if l.ctx.Err() == nil && since(l.validUntil) >= 0 {
		reason := cmp.Or(l.failure, errors.New("no answer"))
		l.end(fmt.Errorf("%w: %s was not renewed in time: %v", ErrLeaseLost, l.name, reason))
	}
	return context.Cause(l.ctx)
}

// Release ends the lease's context, and then frees the lock or deletes the key. It returns [ErrLeaseLost] if the
// lease was lost before. After any other error, the lease is left to expire. Further calls return the same.
//
// It takes no context, because it must also work after a cancellation. It waits for at most [Config.Timeout].
func (l *Lease) Release() error { return l.release() }

func (l *Lease) releaseOnce() error {
	lost := l.Err()
	l.end(ErrReleased)
	// Waiting much beyond the expiry gains nothing.
	ctx, cancel := context.WithTimeout(context.Background(), min(max(l.remaining(), time.Second), l.client.timeout))
	defer cancel()
	return cmp.Or(lost, l.remove(ctx))
}

// LiveKey is a key that is kept alive.
type LiveKey struct {
	*Lease
	// Version stays the same through renewals.
	Version Version
}

// KeepAlive writes a key with a TTL of at least 100 ms, and renews it until it is released. The lease is lost if
// anybody writes or deletes the key. ctx applies only to this call.
func (c *Client) KeepAlive(ctx context.Context, key string, value []byte, ttl time.Duration, conditions ...Condition) (*LiveKey, error) {
	if ttl < 100*time.Millisecond {
		return nil, invalid("a TTL of %v is too short to keep alive: the minimum is 100ms", ttl)
	}
	ctx, cancel := c.withDeadline(ctx)
	defer cancel()
	options := convert(conditions, func(condition Condition) PutOption { return condition })
	write := keyRequest("PUT", "kv", key)
	version, err := c.put(ctx, write, value, append(options, WithTTL(ttl)))
	if err != nil {
		return nil, err
	}
	unchanged := IfVersion(version)
	lease := &Lease{client: c, name: fmt.Sprintf("key %q", key), ttl: ttl, validUntil: write.sent.Add(trusted(ttl))}
	lease.renew = func(ctx context.Context) (time.Time, error) {
		r := lease.renewal("POST", "renew", key)
		unchanged(r)
		WithTTL(ttl).apply(r)
		_, err := c.do(ctx, r)
		if errors.Is(err, ErrNotFound) || errors.Is(err, ErrConditionFailed) {
			err = fmt.Errorf("%w: key %q was deleted or overwritten", ErrLeaseLost, key)
		}
		if err != nil {
			return time.Time{}, err
		}
		return r.sent.Add(trusted(ttl)), nil
	}
	lease.remove = func(ctx context.Context) error {
		if err := c.Delete(ctx, key, unchanged); !errors.Is(err, ErrConditionFailed) {
			return err
		}
		return nil
	}
	if err := lease.start(ctx); err != nil {
		return nil, fmt.Errorf("%w: key %q was written, but could not be renewed: %w", ErrOutcomeUnknown, key, err)
	}
	return &LiveKey{lease, version}, nil
}
