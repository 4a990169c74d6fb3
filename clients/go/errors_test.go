package rhea

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

func serve(t *testing.T, handler http.HandlerFunc) *Client {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	kv, err := New(Config{Endpoints: []string{server.URL}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { kv.Close() })
	return kv
}

func TestTheCauseOfACancellationIsNotTheOutcomeOfACall(t *testing.T) {
	kv := serve(t, http.NotFound)
	ctx, cancel := context.WithCancelCause(t.Context())
	cancel(newError("NOT_FOUND", "of another call"))
	if _, err := kv.Get(ctx, "k"); errors.Is(err, ErrNotFound) || !errors.Is(err, context.Canceled) {
		t.Errorf("Get: %v", err)
	}
}

func TestALockIsNotRetriedUnderALostLease(t *testing.T) {
	kv := serve(t, http.NotFound)
	ctx, cancel := context.WithCancelCause(t.Context())
	cancel(ErrLeaseLost)
	if _, err := kv.TryLock(ctx, "l", time.Second); !errors.Is(err, ErrLeaseLost) {
		t.Errorf("TryLock: %v", err)
	}
	if _, err := kv.Lock(ctx, "l", time.Second); !errors.Is(err, ErrLeaseLost) {
		t.Errorf("Lock: %v", err)
	}
}

func TestKeepAliveDoesNotDenyItsWriteIfTheFirstRenewalFails(t *testing.T) {
	const ttl = 100 * time.Millisecond
	kv := serve(t, func(w http.ResponseWriter, r *http.Request) {
		if body, _ := io.ReadAll(r.Body); strings.HasPrefix(string(body), "PUT /v1/kv/") {
			<-time.After(ttl) // a response this late makes the client renew first
			w.Header().Set("Content-Type", batchType)
			io.WriteString(w, "0 204 0 etag:\"v\"\n")
			return
		}
		http.Error(w, `{"code":"PERMISSION_DENIED","status":403}`, http.StatusForbidden)
	})
	if _, err := kv.KeepAlive(t.Context(), "k", []byte{}, ttl); !errors.Is(err, ErrOutcomeUnknown) {
		t.Errorf("KeepAlive: %v", err)
	}
}
