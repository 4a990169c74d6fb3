package rhea

import (
	"context"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// service is one address on a fake clock, which picks a gateway for each connection.
type service struct {
	net.Listener
	connections chan net.Conn
}

func (s service) Accept() (net.Conn, error) {
	if connection, ok := <-s.connections; ok {
		return connection, nil
	}
	return nil, net.ErrClosed
}

func (s service) Close() error { close(s.connections); return nil }

// holdFor keeps a key alive for its TTL of 30 s. The gateway of each connection, counted from 0, takes the given time
// for a renewal, and answers 503 if that is negative.
func holdFor(t *testing.T, delayOf func(connection int) time.Duration) (lost error) {
	const ttl = 30 * time.Second
	synctest.Test(t, func(t *testing.T) {
		type number struct{}
		accepted, listener := -1, service{connections: make(chan net.Conn)}
		server := &http.Server{ConnContext: func(ctx context.Context, _ net.Conn) context.Context {
			accepted++
			return context.WithValue(ctx, number{}, accepted)
		}}
		server.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if body, _ := io.ReadAll(r.Body); strings.HasPrefix(string(body), "POST /v1/renew/") {
				delay := delayOf(r.Context().Value(number{}).(int))
				if delay < 0 {
					http.Error(w, problemOf(503, "UNAVAILABLE"), http.StatusServiceUnavailable)
					return
				}
				sleep(r.Context(), delay)
			}
			w.Header().Set("Content-Type", batchType)
			io.WriteString(w, "0 204 0 etag:\"v\"\n")
		})
		var serving sync.WaitGroup
		serving.Go(func() { server.Serve(listener) })
		defer serving.Wait()
		defer server.Close()
		kv, err := New(Config{Endpoints: []string{"http://gateway.invalid"}})
		if err != nil {
			t.Fatal(err)
		}
		defer kv.Close()
		kv.connections.client().Transport.(*http.Transport).DialContext = func(context.Context, string, string) (net.Conn, error) {
			near, far := net.Pipe()
			listener.connections <- far
			return near, nil
		}
		key, err := kv.KeepAlive(t.Context(), "k", []byte{}, ttl)
		if err != nil {
			t.Fatal(err)
		}
		sleep(key.Context(), ttl)
		lost = key.Err()
	})
	return lost
}

func TestALeaseOutlastsFiveConnectionsToABadGateway(t *testing.T) {
	for name, delay := range map[string]time.Duration{"hangs": time.Hour, "fails": -1} {
		if err := holdFor(t, func(connection int) time.Duration {
			if connection < 5 {
				return delay
			}
			return 0
		}); err != nil {
			t.Errorf("a gateway that %s: %v", name, err)
		}
	}
}

func TestALeaseOutlastsASlowCluster(t *testing.T) {
	if err := holdFor(t, func(int) time.Duration { return 7 * time.Second }); err != nil {
		t.Error(err)
	}
}

func TestALostLeaseNamesTheLastFailure(t *testing.T) {
	err := holdFor(t, func(int) time.Duration { return time.Hour })
	if err == nil || !strings.Contains(err.Error(), "http://gateway.invalid: no answer within 7.4s") {
		t.Error(err)
	}
}
