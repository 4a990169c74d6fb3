package rhea

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"runtime"
	"slices"
	"sync/atomic"
	"testing"
	"time"
)

// readScene has a direct client, one behind a proxy, and a prefix of its own on the gateway at RHEA_URL.
type readScene struct {
	*testing.T
	direct, proxied *Client
	prefix          string
	proxy           *httptest.Server
	fault           atomic.Pointer[http.HandlerFunc]
}

func newReadScene(t *testing.T) *readScene {
	gateway, err := url.Parse(os.Getenv("RHEA_URL"))
	if err != nil || gateway.Host == "" {
		t.Skip("needs the URL of a gateway in RHEA_URL")
	}
	s := &readScene{T: t, prefix: "go-test/" + rand.Text() + "/"}
	forward := httputil.NewSingleHostReverseProxy(gateway)
	forward.ErrorLog = log.New(io.Discard, "", 0)
	s.proxy = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if fault := s.fault.Load(); fault != nil && r.URL.Path == "/v1/watch" {
			(*fault)(w, r)
		} else {
			forward.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(s.proxy.Close)
	s.direct, s.proxied = s.connect(gateway.String()), s.connect(s.proxy.URL)
	return s
}

func (s *readScene) connect(endpoint string) *Client {
	kv, err := New(Config{Endpoints: []string{endpoint}})
	s.check(err)
	s.Cleanup(func() { kv.Close() })
	return kv
}

func (s *readScene) check(err error) {
	if s.Helper(); err != nil {
		s.Fatal(err)
	}
}

func (s *readScene) equal(got, want any) {
	if s.Helper(); fmt.Sprint(got) != fmt.Sprint(want) {
		s.Fatalf("got %v, want %v", got, want)
	}
}

func (s *readScene) write(value string, puts []string, deletes ...string) {
	var txn Txn
	for _, name := range puts {
		txn.Puts = append(txn.Puts, Put{Key: s.prefix + name, Value: []byte(value)})
	}
	txn.Deletes = convert(deletes, func(name string) string { return s.prefix + name })
	_, err := s.direct.Commit(s.Context(), txn)
	s.check(err)
}

// interrupt breaks the open streams, and has the proxy answer later watches by itself.
func (s *readScene) interrupt(fault http.HandlerFunc) {
	s.fault.Store(&fault)
	s.proxy.CloseClientConnections()
}

func problemOf(status int, code string) string {
	return fmt.Sprintf(`{"status":%d,"code":%q,"detail":"planted"}`, status, code)
}

func (s *readScene) refuse(status int, code string) {
	s.interrupt(func(w http.ResponseWriter, _ *http.Request) { http.Error(w, problemOf(status, code), status) })
}

// cache starts one that describes each callback on the channel.
func (s *readScene) cache() (*Cache, chan string) {
	calls := make(chan string, 100)
	cache, err := s.proxied.Cache(s.Context(), Prefix(s.prefix), CacheConfig{
		OnChange:    func(keys []string) { calls <- fmt.Sprint(convert(keys, s.name)) },
		OnStale:     func(error) { calls <- "stale" },
		OnRecovered: func() { calls <- "recovered" },
		OnError:     func(err error) { calls <- asError(err).Code },
	})
	s.check(err)
	return cache, calls
}

func (s *readScene) name(key string) string { return key[len(s.prefix):] }

func (s *readScene) contents(cache *Cache) []string {
	entries, err := cache.Entries()
	s.check(err)
	return convert(entries, func(e Entry) string { return s.name(e.Key) + "=" + string(e.Value) })
}

func TestACacheAppliesWholeTransactionsAndReturnsCopies(t *testing.T) {
	s := newReadScene(t)
	s.write("1", []string{"a", "b"})
	cache, calls := s.cache()
	s.equal(s.contents(cache), "[a=1 b=1]")
	s.write("2", []string{"c", "b"}, "a", "absent")
	s.equal(<-calls, "[a b c]")
	entry, err := cache.Get(s.prefix + "b")
	s.check(err)
	entry.Value[0] = 'x'
	s.equal(s.contents(cache), "[b=2 c=2]")
	_, err = cache.Get(s.prefix + "a")
	s.equal(errors.Is(err, ErrNotFound), true)
	_, err = cache.Get("outside")
	s.equal(asError(err).Code, "INVALID_ARGUMENT")
	cache.Close()
	_, err = cache.Get(s.prefix + "b")
	s.equal(errors.Is(err, ErrClosed) && cache.Stale(), true)
}

func TestACacheServesStaleEntriesWhileGatewaysHang(t *testing.T) {
	s := newReadScene(t)
	cache, calls := s.cache()
	s.write("1", []string{"a"})
	s.equal(<-calls, "[a]")
	cache.outage.mutex.Lock()
	cache.outage.staleAfter = 50 * time.Millisecond
	cache.outage.mutex.Unlock()
	outage, end := context.WithCancel(t.Context())
	defer end()
	s.interrupt(func(w http.ResponseWriter, _ *http.Request) {
		<-outage.Done()
		w.WriteHeader(http.StatusBadGateway)
	})
	s.equal(<-calls, "stale")
	s.write("2", []string{"a"})
	s.equal(fmt.Sprint(cache.Stale(), s.contents(cache)), "true [a=1]")
	s.fault.Store(nil)
	end()
	s.equal(<-calls+<-calls, "recovered[a]")
	s.equal(fmt.Sprint(cache.Stale(), s.contents(cache)), "false [a=2]")
}

func TestAWatchIsStaleAtOnceWhenItsGatewayHasLostContact(t *testing.T) {
	s := newReadScene(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	watch, err := s.proxied.Watch(ctx, Prefix(s.prefix), OnStale(func(error) { cancel() }))
	s.check(err)
	s.interrupt(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
		fmt.Fprintf(w, "event: progress\ndata: {}\nid: p\n\nevent: problem\ndata: %s\n\n", problemOf(503, "UNAVAILABLE"))
	})
	for _, err := range watch.Changes(ctx) {
		s.equal(errors.Is(err, context.Canceled), true)
	}
	s.equal(watch.Stale(), true)
}

func TestACacheListsAgainAfterCompactionAndEndsWhenRefused(t *testing.T) {
	s := newReadScene(t)
	s.write("1", []string{"changed", "kept", "removed"})
	s.refuse(410, "COMPACTED")
	cache, calls := s.cache()
	s.write("2", []string{"added", "changed"}, "removed")
	s.equal(<-calls, "[added changed removed]")
	s.equal(s.contents(cache), "[added=2 changed=2 kept=1]")
	s.refuse(403, "PERMISSION_DENIED")
	s.equal(<-calls, "PERMISSION_DENIED")
	_, err := cache.Entries()
	s.equal(asError(err).Code, "PERMISSION_DENIED")
}

func TestAListEndsAtItsLimitAcrossPages(t *testing.T) {
	s := newReadScene(t)
	var names []string
	for i := range 1200 {
		names = append(names, fmt.Sprintf("%04d", i))
	}
	for chunk := range slices.Chunk(names, 600) {
		s.write("v", chunk)
	}
	list := func(options ...ListOption) (got []string) {
		for entry, err := range s.direct.List(t.Context(), Prefix(s.prefix), options...) {
			s.check(err)
			got = append(got, s.name(entry.Key))
		}
		return got
	}
	for _, limit := range []int{1, 1000, 1001, 5000} {
		s.equal(list(Limit(limit)), names[:min(limit, len(names))])
	}
	for _, err := range s.direct.List(t.Context(), Prefix(s.prefix), Limit(0)) {
		s.equal(asError(err).Code, "INVALID_ARGUMENT")
	}
}

func TestClosingItsClientIsNoFailureOfACache(t *testing.T) {
	s := newReadScene(t)
	for range 20 {
		kv := s.connect(os.Getenv("RHEA_URL"))
		cache, err := kv.Cache(t.Context(), Prefix(s.prefix), CacheConfig{OnError: func(err error) { t.Error(err) }})
		s.check(err)
		kv.Close()
		for cache.Err() == nil {
			runtime.Gosched()
		}
	}
}
