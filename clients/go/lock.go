package rhea

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"time"
)

// lockWait is how long one request waits in a lock's queue.
const lockWait = 20 * time.Second

// Lock is a held lock. It is not reentrant.
type Lock struct {
	*Lease
	// Token is the fencing token, which is higher than that of every earlier holder.
	Token int64
	name  string
}

// Check makes a transaction fail unless the lock is still held. Only this stops the write of a holder that was
// paused after it last looked at its lease.
func (l *Lock) Check() Check { return HasToken(l.name, l.Token) }

// LockOption changes how a lock is held.
type LockOption struct{ parameter }

// WithHolder names the holder, in up to 1 KiB, to those who read the lock.
func WithHolder(name string) LockOption { return LockOption{parameter{"context", name}} }

// TryLock is like [Client.Lock], but fails with [ErrLockHeld] instead of waiting.
func (c *Client) TryLock(ctx context.Context, name string, ttl time.Duration, options ...LockOption) (*Lock, error) {
	ctx, cancel := c.withDeadline(ctx)
	defer cancel()
	for {
		// A grant can expire while its response is being retried.
		if lock, err := c.acquire(ctx, name, ttl, 0, options); ctx.Err() != nil || !errors.Is(err, ErrLeaseLost) {
			return lock, err
		}
	}
}

// Lock waits for a lock, also while the cluster is unavailable, and renews it until it is released. The TTL is 100 ms
// to 24 hours.
//
// ctx applies only to the wait. If it ends while another holds the lock, the error is also [ErrLockHeld]. A grant
// that was on its way at that moment is left to expire.
func (c *Client) Lock(ctx context.Context, name string, ttl time.Duration, options ...LockOption) (*Lock, error) {
	var wait time.Duration // none at first, to learn whether the lock is held
	for {
		round, cancel := context.WithTimeout(ctx, wait+c.timeout)
		lock, err := c.acquire(round, name, ttl, wait, options)
		cancel()
		switch {
		case err == nil:
			return lock, nil
		case ctx.Err() != nil && (wait > 0 || errors.Is(err, ErrLockHeld)):
			held := interrupted(ctx, nil)
			held.Code, held.temporary = "LOCK_HELD", false
			held.Detail = fmt.Sprintf("lock %q is held: %s", name, held.Detail)
			return nil, held
		case errors.Is(err, ErrLockHeld):
			wait = lockWait
		case ctx.Err() == nil && errors.Is(err, ErrLeaseLost):
		case ctx.Err() == nil && errors.Is(err, ErrUnavailable):
			c.logger.Warn("rhea: still waiting for a lock", "lock", name, "error", err)
		default:
			return nil, err
		}
	}
}

func (c *Client) acquire(ctx context.Context, name string, ttl, wait time.Duration, options []LockOption) (*Lock, error) {
	type grant struct {
		Handle                string
		FencingToken, ValidMs int64
	}
	// The time that the gateway grants is counted from when the request was sent.
	send := func(ctx context.Context, r *request) (answer grant, validUntil time.Time, err error) {
		r.result = &answer
		r.query.Set("leaseMs", formatMs(ttl))
		got, err := c.do(ctx, r)
		if err == nil {
			validUntil = got.sent.Add(time.Duration(answer.ValidMs) * time.Millisecond)
		}
		return answer, validUntil, err
	}
	r := keyRequest("POST", "locks", name)
	r.wait = wait
	r.query.Set("waitMs", formatMs(wait))
	for _, option := range options {
		option.apply(r)
	}
	granted, validUntil, err := send(ctx, r)
	if err != nil {
		return nil, err
	}
	withHandle := func(method string) *request {
		r := keyRequest(method, "locks", name)
		r.query.Set("handle", granted.Handle)
		r.once = method == "DELETE"
		return r
	}
	lease := &Lease{client: c, name: fmt.Sprintf("lock %q", name), ttl: ttl, validUntil: validUntil}
	lease.renew = func(ctx context.Context) (time.Time, error) {
		_, validUntil, err := send(ctx, withHandle("PUT"))
		return validUntil, err
	}
	lease.remove = func(ctx context.Context) error {
		_, err := c.do(ctx, withHandle("DELETE"))
		return err
	}
	if err := lease.start(ctx); err != nil {
		return nil, err
	}
	return &Lock{lease, granted.FencingToken, name}, nil
}

// Lead waits until the candidate leads the election, which is a lock, then runs work and resigns. The context of work
// ends with ctx or with the leadership. The error is [ErrLeaseLost] if the leadership was lost, and otherwise that of
// work. Call Lead again to stand for another term.
func (c *Client) Lead(ctx context.Context, election, candidate string, ttl time.Duration, work func(context.Context, *Lock) error) (err error) {
	lock, err := c.Lock(ctx, election, ttl, WithHolder(candidate))
	if err != nil {
		return err
	}
	defer func() {
		if released := lock.Release(); errors.Is(released, ErrLeaseLost) {
			err = errors.Join(released, err)
		} else {
			err = cmp.Or(err, released)
		}
	}()
	term, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(lock.Context(), func() { cancel(lock.Err()) })()
	return work(term, lock)
}

// Holder is who holds a lock or leads an election. Its zero value means nobody.
type Holder struct {
	Name  string
	Token int64
}

type wireHolder struct {
	FencingToken  int64
	Context       *string
	ContextBase64 []byte
}

func (w wireHolder) holder() Holder {
	return Holder{string(either(w.Context, w.ContextBase64)), w.FencingToken}
}

// Holder reads a lock. It fails with [ErrNotFound] if the lock is free.
func (c *Client) Holder(ctx context.Context, name string) (Holder, error) {
	var owner wireHolder
	r := keyRequest("GET", "locks", name)
	r.result = &owner
	_, err := c.do(ctx, r)
	return owner.holder(), err
}

// Observe yields a lock's holder, now and after each change, and outlasts any outage. It can skip a holder that has
// already gone. An error comes last, also when ctx ends.
func (c *Client) Observe(ctx context.Context, name string) iter.Seq2[Holder, error] {
	return func(yield func(Holder, error) bool) {
		last := Holder{Token: -1}
		err := follow(ctx, c, keyRequest("GET", "watch-lock", name), func(next event, owner wireHolder) bool {
			if next.name != "holder" || owner.holder() == last {
				return true
			}
			last = owner.holder()
			return yield(last, nil)
		})
		if err != nil {
			yield(Holder{}, err)
		}
	}
}
