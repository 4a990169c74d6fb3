package rhea

import (
	"context"
	"maps"
	"net/http"
	"sync"
)

// backlogBytes is how far a feed reads ahead of a loop. Beyond it, the feed waits, or goes on without that loop.
const backlogBytes = 1 << 20

// deliveryOverhead stands for the memory of a delivery beside its event's data.
const deliveryOverhead = 256

// feeds lets equal watches of a client share a stream. Each loop over changes starts a feed of its own, so the gateway
// checks its position. A feed that delivers changes up to the position of another hands its loops over to that one.
type feeds struct {
	mutex      sync.Mutex // guards all feeds and subscribers
	byPosition map[feedKey]*feed
}

type feedKey struct{ query, position string }

// feed reads one stream on its own goroutine. Invariant: it has given each subscriber all events up to key.position.
type feed struct {
	all         *feeds
	key         feedKey
	subscribers map[*subscriber]struct{}
	hasRoom     sync.Cond
	cancel      context.CancelFunc
}

// delivery has an event's id and changes, or news of the connection, or the error that ends the watch.
type delivery struct {
	id      string
	changes []wireEntry // shared with other subscribers
	report  func(*outage)
	err     error
	bytes   int
}

// subscriber is a running loop.
type subscriber struct {
	feed  *feed // nil once it has fallen behind
	queue []delivery
	bytes int
	wake  chan struct{}
}

// subscribe starts a feed after the position. The caller must unsubscribe.
func (c *Client) subscribe(ctx context.Context, watch *request, position string) *subscriber {
	r := *watch
	r.query, r.header = maps.Clone(watch.query), http.Header{}
	r.header.Set("Last-Event-ID", position)
	f := &feed{all: &c.feeds, key: feedKey{query: r.query.Encode()}}
	s := &subscriber{feed: f, wake: make(chan struct{}, 1)}
	f.subscribers, f.hasRoom.L = map[*subscriber]struct{}{s: {}}, &c.feeds.mutex
	ctx, f.cancel = context.WithCancel(context.WithoutCancel(ctx))
	go func() {
		defer f.cancel()
		err := followReporting(ctx, c, &r, f, func(next event, data struct{ Changes []wireEntry }) bool {
			return f.deliver(delivery{id: next.id, changes: data.Changes, bytes: len(next.data)})
		})
		if err != nil {
			f.announce(delivery{err: err})
		}
	}()
	return s
}

// next waits for a delivery. It returns none if ctx has ended, or if the subscriber must subscribe again.
func (all *feeds) next(ctx context.Context, s *subscriber) (next delivery, ok bool) {
	for ctx.Err() == nil {
		all.mutex.Lock()
		f := s.feed
		if ok = len(s.queue) > 0; ok {
			next, s.queue[0], s.queue = s.queue[0], delivery{}, s.queue[1:]
			s.bytes -= next.bytes + deliveryOverhead
		}
		all.mutex.Unlock()
		if ok && f != nil {
			f.hasRoom.Signal()
		}
		if ok || f == nil {
			return next, ok
		}
		select {
		case <-s.wake:
		case <-ctx.Done():
		}
	}
	return delivery{}, false
}

func (all *feeds) unsubscribe(s *subscriber) {
	all.mutex.Lock()
	defer all.mutex.Unlock()
	if s.feed != nil {
		s.feed.remove(s)
	}
}

func (s *subscriber) push(next delivery) {
	s.queue, s.bytes = append(s.queue, next), s.bytes+next.bytes+deliveryOverhead
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

func (f *feed) remove(s *subscriber) {
	s.feed = nil
	if delete(f.subscribers, s); len(f.subscribers) == 0 {
		f.moveTo("")
		f.cancel()
	}
	f.hasRoom.Signal()
}

// moveTo offers the feed to others at this position, unless it is empty or taken.
func (f *feed) moveTo(position string) {
	if f.all.byPosition[f.key] == f {
		delete(f.all.byPosition, f.key)
	}
	if f.key.position = position; position == "" || f.all.byPosition[f.key] != nil {
		return
	}
	if f.all.byPosition == nil {
		f.all.byPosition = map[feedKey]*feed{}
	}
	f.all.byPosition[f.key] = f
}

// deliver returns whether the stream is still wanted, once a subscriber has room for another event.
func (f *feed) deliver(next delivery) bool {
	f.all.mutex.Lock()
	defer f.all.mutex.Unlock()
	for s := range f.subscribers {
		if s.bytes >= backlogBytes {
			f.remove(s)
		} else {
			s.push(next)
		}
	}
	if len(f.subscribers) == 0 {
		return false
	}
	f.moveTo(next.id)
	if other := f.all.byPosition[f.key]; other != nil && other != f && len(next.changes) > 0 {
		for s := range f.subscribers {
			f.remove(s)
			s.feed, other.subscribers[s] = other, struct{}{}
		}
		other.hasRoom.Signal()
	}
	for f.isFull() {
		f.hasRoom.Wait()
	}
	return len(f.subscribers) > 0
}

func (f *feed) isFull() bool {
	for s := range f.subscribers {
		if s.bytes < backlogBytes {
			return false
		}
	}
	return len(f.subscribers) > 0
}

// announce tells of a change in the connection. Until its next event, the feed takes no further subscriber.
func (f *feed) announce(next delivery) {
	f.all.mutex.Lock()
	defer f.all.mutex.Unlock()
	f.moveTo("")
	for s := range f.subscribers {
		s.push(next)
	}
}

// Each loop reports an outage by itself, so that a slow callback delays no other.

func (f *feed) interrupt(cause error, isLong bool) {
	f.announce(delivery{report: func(o *outage) { o.interrupt(cause, isLong) }})
}

func (f *feed) end(isConnected bool) {
	f.announce(delivery{report: func(o *outage) { o.end(isConnected) }})
}
