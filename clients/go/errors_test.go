package rhea

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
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
