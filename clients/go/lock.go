package rhea

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"time"
)

// undoWait is how long a caller that has given up waits for its last attempt to be undone, before that goes on in the
// background.
const undoWait = 100 * time.Millisecond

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
		if lock, err := c.acquire(ctx, name, ttl, false, options); ctx.Err() != nil || !errors.Is(err, ErrLeaseLost) {
			return lock, err
		}
	}
}

// Lock waits for a lock, also while the cluster is unavailable or new credentials are on their way, and renews it
// until it is released. The TTL is 100 ms to 24 hours. The longest waiter is woken first.
//
// ctx applies only to the wait. If it ends while another holds the lock, the error is also [ErrLockHeld]. A grant
// that was on its way at that moment is released.
func (c *Client) Lock(ctx context.Context, name string, ttl time.Duration, options ...LockOption) (*Lock, error) {
	began := time.Now()
	lock, err := c.acquire(ctx, name, ttl, true, options)
	for ctx.Err() == nil && (isOutdated(err) || c.login.mayRecover(err)) {
		lock, err = c.acquire(ctx, name, ttl, true, options)
	}
	if !errors.Is(err, ErrLockHeld) {
		return lock, err
	}
	ctx, stop := c.untilClosed(ctx)
	defer stop()
	defer c.lockWaiters.enter(ctx, name)()
	for ctx.Err() == nil {
		if err = c.waitUntilFree(ctx, name, began); err == nil {
			lock, err = c.acquire(ctx, name, ttl, true, options)
		}
		switch {
		case err == nil:
			return lock, nil
		case ctx.Err() != nil, errors.Is(err, ErrLockHeld), isOutdated(err):
		case !c.outlast(ctx, name, err):
			return nil, err
		}
	}
	held := interrupted(ctx, nil)
	if c.lifetime.Err() != nil {
		return nil, held
	}
	held.Code, held.temporary = "LOCK_HELD", false
	held.Detail = fmt.Sprintf("lock %q is held: %s", name, held.Detail)
	return nil, held
}

// outlast reports whether a wait for a lock goes on after err.
func (c *Client) outlast(ctx context.Context, name string, err error) bool {
	isRefused := c.login.mayRecover(err)
	if !isRefused && !errors.Is(err, ErrUnavailable) {
		return false
	}
	c.logger.Warn("rhea: still waiting for a lock", "lock", name, "error", err)
	if isRefused {
		ctx, stop := c.untilClosed(ctx)
		defer stop()
		sleep(ctx, refusalPause)
	}
	return true
}

// isOutdated reports whether an attempt took so long that its grant or its result is gone. A new one can succeed.
func isOutdated(err error) bool {
	failure, ok := errors.AsType[*Error](err)
	return errors.Is(err, ErrLeaseLost) || ok && failure.Code == "SESSION_EXPIRED"
}

// grant is the response to an attempt or a renewal.
type grant struct {
	Handle                string
	FencingToken, ValidMs int64
}

// validUntil counts the time that the gateway grants from when the request was sent.
func (g grant) validUntil(r *request) time.Time {
	return r.sent.Add(time.Duration(g.ValidMs) * time.Millisecond)
}

// acquire makes one attempt, which may outlast any outage.
func (c *Client) acquire(ctx context.Context, name string, ttl time.Duration, outlastsOutages bool, options []LockOption) (*Lock, error) {
	var granted grant
	r := keyRequest("POST", "locks", name)
	r.result = &granted
	duration{"leaseMs", ttl}.apply(r)
	for _, option := range options {
		option.apply(r)
	}
	_, err := c.retry(ctx, r)
	for outlastsOutages && ctx.Err() == nil && c.outlast(ctx, name, err) {
		_, err = c.retry(ctx, r)
	}
	if ctx.Err() != nil && errors.Is(err, ErrOutcomeUnknown) {
		return nil, c.undo(ctx, r, &granted, err)
	}
	if c.sessions.end(&r.identity); err != nil {
		return nil, err
	}
	lease := &Lease{client: c, name: fmt.Sprintf("lock %q", name), ttl: ttl, validUntil: granted.validUntil(r)}
	lease.renew = func(ctx context.Context) (time.Time, error) {
		var renewed grant
		r := lease.renewal("PUT", "locks", name)
		r.result = &renewed
		r.query.Set("handle", granted.Handle)
		r.query.Set("leaseMs", formatMs(ttl))
		_, err := c.do(ctx, r)
		return renewed.validUntil(r), err
	}
	lease.remove = func(ctx context.Context) error { return c.unlock(ctx, name, granted.Handle) }
	if err := lease.start(ctx); err != nil {
		return nil, err
	}
	return &Lock{lease, granted.FencingToken, name}, nil
}

// undo repeats an attempt whose caller has given up, to learn its result, and releases a grant. It returns the
// caller's error, whose outcome is known if that has ended in time.
func (c *Client) undo(ctx context.Context, attempt *request, granted *grant, failure error) error {
	isUndone := make(chan bool, 1)
	go func() {
		ctx := context.WithoutCancel(ctx)
		_, err := c.do(ctx, attempt)
		if err == nil {
			err = c.unlock(ctx, attempt.key, granted.Handle)
		}
		isUndone <- err == nil || errors.Is(err, ErrLockHeld) || errors.Is(err, ErrLeaseLost)
	}()
	select {
	case ok := <-isUndone:
		if ok {
			return interrupted(ctx, nil)
		}
	case <-time.After(undoWait):
	}
	return failure
}

func (c *Client) unlock(ctx context.Context, name, handle string) error {
	r := keyRequest("DELETE", "locks", name)
	r.query.Set("handle", handle)
	_, err := c.do(ctx, r)
	return err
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
