// Command etcd-workload writes, watches and holds a 10 s lock through one client, until its standard input ends. It then checks that no
// acknowledged write or event was lost or repeated and that the lock was kept, and prints its counts as JSON.
//
//	etcd-workload ENDPOINT [USER:PASSWORD [CA_FILE CERT_FILE KEY_FILE]]
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"maps"
	"os"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"
)

const (
	prefix   = "/app/keys/"
	lastKey  = prefix + "last"
	interval = 10 * time.Millisecond
)

// A change with an empty value is a deletion.
type change struct{ key, value string }

func must[T any](value T, err error) T {
	require(err == nil, "%v", err)
	return value
}

func require(holds bool, format string, args ...any) {
	if !holds {
		log.Fatalf(format, args...)
	}
}

func main() {
	ctx := context.Background()
	config := clientv3.Config{Endpoints: os.Args[1:2], Logger: zap.NewNop()}
	if len(os.Args) > 2 {
		config.Username, config.Password, _ = strings.Cut(os.Args[2], ":")
	}
	if len(os.Args) > 5 {
		config.TLS = &tls.Config{RootCAs: x509.NewCertPool(), Certificates: []tls.Certificate{must(tls.LoadX509KeyPair(os.Args[4], os.Args[5]))}}
		require(config.TLS.RootCAs.AppendCertsFromPEM(must(os.ReadFile(os.Args[3]))), "%s has no certificate", os.Args[3])
	}
	client := must(clientv3.New(config))
	session := must(concurrency.NewSession(client, concurrency.WithTTL(10)))
	lock := concurrency.NewMutex(session, "/app/lock")
	must(0, lock.Lock(ctx))
	first := must(client.Get(ctx, lastKey)).Header.Revision + 1
	busy := client.Watch(ctx, prefix, clientv3.WithPrefix(), clientv3.WithRev(first))
	idle := client.Watch(ctx, lastKey, clientv3.WithRev(first))
	running, stop := context.WithCancel(ctx)
	go func() {
		must(io.Copy(io.Discard, os.Stdin))
		stop()
	}()
	fmt.Println("ready")

	acknowledged, failed, longestGap := write(running, client, lock)
	last := must(client.Put(ctx, lastKey, "last")).Header.Revision
	response := <-idle
	require(len(response.Events) == 1, "the idle watch got %d events: %v", len(response.Events), response.Err())
	events, watched := collect(busy, first, last)
	for revision, written := range acknowledged {
		require(events[revision] == written, "revision %d wrote %v, but its event is %v", revision, written, events[revision])
	}
	stored := map[string]string{}
	for _, kv := range must(client.Get(ctx, prefix, clientv3.WithPrefix())).Kvs {
		stored[string(kv.Key)] = string(kv.Value)
	}
	require(maps.Equal(stored, watched), "the keys are %v, but the events give %v", stored, watched)
	must(client.KeepAliveOnce(ctx, session.Lease()))
	select {
	case <-session.Done():
		log.Fatal("the lock's session has ended")
	default:
	}
	must(0, json.NewEncoder(os.Stdout).Encode(map[string]any{"writes": len(acknowledged), "failed": failed, "longestGapMs": longestGap.Milliseconds()}))
}

// write puts and deletes under the lock until running has ended and a write succeeds. It returns the acknowledged changes by revision.
func write(running context.Context, client *clientv3.Client, lock *concurrency.Mutex) (acknowledged map[int64]change, failed int, longestGap time.Duration) {
	acknowledged = map[int64]change{}
	for n, succeededAt := 0, time.Now(); ; n++ {
		time.Sleep(interval)
		next := change{fmt.Sprint(prefix, n%50), fmt.Sprint(n)}
		operation := clientv3.OpPut(next.key, next.value)
		if n%3 == 0 {
			next.value, operation = "", clientv3.OpDelete(next.key)
		}
		response, err := client.Txn(context.Background()).If(lock.IsOwner()).Then(operation).Commit()
		if err != nil {
			require(time.Since(succeededAt) < time.Minute, "no write for a minute: %v", err)
			failed++
			continue
		}
		revision := response.Header.Revision
		require(response.Succeeded, "the lock is lost at revision %d", revision)
		longestGap, succeededAt = max(longestGap, time.Since(succeededAt)), time.Now()
		if next.value != "" || response.Responses[0].GetResponseDeleteRange().Deleted > 0 {
			require(acknowledged[revision] == change{}, "revision %d was acknowledged twice", revision)
			acknowledged[revision] = next
		}
		if running.Err() != nil {
			return acknowledged, failed, longestGap
		}
	}
}

// collect returns the events of the revisions first to last, and the keys that they leave.
func collect(watch clientv3.WatchChan, first, last int64) (map[int64]change, map[string]string) {
	events, keys, values := map[int64]change{}, map[string]string{}, map[string]bool{}
	for next := first; next <= last; {
		response, isOpen := <-watch
		require(isOpen && response.Err() == nil, "the watch ended before revision %d: %v", next, response.Err())
		for _, event := range response.Events {
			revision, seen := event.Kv.ModRevision, change{string(event.Kv.Key), string(event.Kv.Value)}
			require(revision >= next && !values[seen.value], "%v is repeated at revision %d", seen, revision)
			events[revision], next = seen, revision+1
			if seen.value == "" {
				delete(keys, seen.key)
			} else {
				keys[seen.key], values[seen.value] = seen.value, true
			}
		}
	}
	return events, keys
}
