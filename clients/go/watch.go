package rhea

import (
	"context"
	"iter"
	"sync/atomic"
)

// Kind says what happened to a key.
type Kind string

// The kinds of a [Change].
const (
	KindPut    Kind = "put"
	KindDelete Kind = "delete"
	KindExpire Kind = "expire"
)

// Change is what happened to one key. Only a put has a Value and a Version.
type Change struct {
	Kind Kind
	Entry
	// Previous is the replaced value, with [WithPrevious]. It is nil if there was none, or if PreviousOmitted.
	Previous []byte
	// PreviousOmitted means that over 16 MiB were replaced at once.
	PreviousOmitted bool
}

// WatchOption changes what a watch reports.
type WatchOption struct {
	parameter
	configure *func(*outage) // in place of the parameter; a pointer keeps options comparable
}

// WithPrevious adds the replaced values.
func WithPrevious() WatchOption { return WatchOption{parameter: parameter{"previous", "true"}} }

// From starts after the [Watch.Position] of an earlier watch with the same range and options. It is not for
// [Client.ListAndWatch].
func From(position string) WatchOption { return WatchOption{parameter: parameter{"from", position}} }

// OnStale is called once when the changes of a running loop have stopped arriving, within about 35 s of the start of an
// outage. The watch keeps reconnecting. By default, the client's Logger is warned. It may run on another goroutine.
func OnStale(callback func(cause error)) WatchOption {
	configure := func(o *outage) { o.onStale = callback }
	return WatchOption{configure: &configure}
}

// OnRecovered is called when a stale watch has reconnected. The changes that it has missed follow.
func OnRecovered(callback func()) WatchOption {
	configure := func(o *outage) { o.onRecovered = callback }
	return WatchOption{configure: &configure}
}

// Watch is a position in the changes of a range. It has a connection only during a loop over [Watch.Changes], so it
// needs no closing. Equal watches of a client come to share one connection, and a slow loop delays no other.
type Watch struct {
	client   *Client
	request  *request
	position atomic.Value
	outage   *outage
}

func watchRequest(path string, keys Range, options []WatchOption) *request {
	r := keys.request(path)
	for _, option := range options {
		if option.configure == nil {
			option.apply(r)
		}
	}
	return r
}

func (c *Client) newWatch(keys Range, options []WatchOption) *Watch {
	w := &Watch{client: c, request: watchRequest("watch", keys, options), outage: c.newOutage()}
	for _, option := range options {
		if option.configure != nil {
			(*option.configure)(w.outage)
		}
	}
	return w
}

// Watch returns a watch that reports every change after this call.
func (c *Client) Watch(ctx context.Context, keys Range, options ...WatchOption) (*Watch, error) {
	ctx, cancel := c.withDeadline(ctx)
	defer cancel()
	w := c.newWatch(keys, options)
	err := follow(ctx, c, w.request, func(first event, _ struct{}) bool {
		w.position.Store(first.id)
		return false
	})
	if err != nil {
		return nil, err
	}
	w.request.query.Del("from")
	return w, nil
}

// ListAndWatch returns the entries of one instant, and a watch of exactly the changes after it.
func (c *Client) ListAndWatch(ctx context.Context, keys Range, options ...WatchOption) ([]Entry, *Watch, error) {
	entries, last, err := c.listAll(ctx, listForWatch(keys, options))
	if err != nil {
		return nil, nil, err
	}
	return entries, c.watchAfter(last, keys, options), nil
}

func listForWatch(keys Range, options []WatchOption) *request {
	r := watchRequest("kv", keys, options)
	r.query.Set("forWatch", "true")
	return r
}

func (c *Client) watchAfter(last page, keys Range, options []WatchOption) *Watch {
	w := c.newWatch(keys, options)
	w.position.Store(last.Position)
	return w
}

// Position is after the changes that were last yielded. Save it to resume in another process with [From].
func (w *Watch) Position() string { return w.position.Load().(string) }

// Stale is true between [OnStale] and [OnRecovered]: the watch may have missed changes that it cannot report yet.
func (w *Watch) Stale() bool { return w.outage.stale.Load() }

// Changes yields each change once, in batches of whole transactions, and outlasts any outage. An error comes last,
// also when ctx ends. After [ErrCompacted], call [Client.ListAndWatch] again.
//
// Only one loop may run at a time. A later loop goes on where the earlier one stopped.
func (w *Watch) Changes(ctx context.Context) iter.Seq2[[]Change, error] {
	return func(yield func([]Change, error) bool) {
		ctx, stop := w.client.untilClosed(ctx)
		defer stop()
		defer w.outage.end(false)
		for ctx.Err() == nil {
			if w.yieldFromFeed(ctx, yield) {
				return
			}
		}
		yield(nil, interrupted(ctx, w.outage.lastFailure()))
	}
}

// yieldFromFeed returns false if ctx has ended, or if the loop has fallen behind a feed that it shared.
func (w *Watch) yieldFromFeed(ctx context.Context, yield func([]Change, error) bool) (isDone bool) {
	s := w.client.subscribe(ctx, w.request, w.Position())
	defer w.client.feeds.unsubscribe(s)
	for {
		next, ok := w.client.feeds.next(ctx, s)
		switch {
		case !ok:
			return false
		case next.err != nil:
			yield(nil, next.err)
			return true
		case next.report != nil:
			next.report(w.outage)
		default:
			w.position.Store(next.id)
			if len(next.changes) > 0 && !yield(convert(next.changes, wireEntry.change), nil) {
				return true
			}
		}
	}
}

func (w wireEntry) change() Change {
	return Change{w.Kind, w.entry(), either(w.Previous, w.PreviousBase64), w.IsPreviousOmitted}
}
