package rhea

import (
	"context"
	"fmt"
	"strings"
	"testing"
)

// loop runs a watch of the scene's prefix, and sends each value without its padding.
func (s *readScene) loop(ctx context.Context) chan string {
	watch, err := s.proxied.Watch(ctx, Prefix(s.prefix))
	s.check(err)
	values := make(chan string)
	go func() {
		defer close(values)
		for changes := range watch.Changes(ctx) {
			for _, change := range changes {
				select {
				case values <- strings.ToValidUTF8(string(change.Value), ""):
				case <-ctx.Done():
				}
				clear(change.Value) // which no other loop may notice
			}
		}
	}()
	return values
}

// isShared is whether one feed has this many subscribers.
func (s *readScene) isShared(count int) bool {
	s.proxied.feeds.mutex.Lock()
	defer s.proxied.feeds.mutex.Unlock()
	for _, f := range s.proxied.feeds.byPosition {
		if len(f.subscribers) == count {
			return true
		}
	}
	return false
}

func TestEqualWatchesShareAStreamAndEachGetsEveryChangeOnce(t *testing.T) {
	s := newReadScene(t)
	first, leave := context.WithCancel(t.Context())
	defer leave()
	loops := []chan string{s.loop(first), s.loop(t.Context()), s.loop(t.Context()), s.loop(t.Context())}
	count := 0
	write := func(padding int, readers []chan string) {
		count++
		s.write(fmt.Sprint(count)+strings.Repeat("\xff", padding), []string{"k"})
		for _, values := range readers {
			s.equal(<-values, count)
		}
	}
	untilShared := func() {
		for limit := count + 200; !s.isShared(len(loops)); write(1, loops) {
			s.equal(count < limit, true)
		}
	}
	untilShared()

	leave()
	loops = loops[1:]
	s.proxy.CloseClientConnections()
	write(1, loops)

	// A loop that stalls is left behind, and then catches up by itself.
	stalledAt := count
	for range 9 {
		write(150_000, loops[1:])
	}
	s.equal(s.isShared(len(loops)), false)
	for value := stalledAt + 1; value <= count; value++ {
		s.equal(<-loops[0], value)
	}
	untilShared()
}
