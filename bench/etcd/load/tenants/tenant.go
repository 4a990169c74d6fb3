package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	etcd "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
)

const (
	kinds, objectsPerTenant, objectBytes = 30, 150, 2048
	leaseTTLSeconds                      = 5
	pairTimeout, setupTimeout            = 10 * time.Second, 2 * time.Minute
)

type tenant struct {
	client  *etcd.Client
	objects int
	pairs   atomic.Int64
	// The revisions of acknowledged updates, and of watch events.
	written, watched sync.Map
}

func keyOf(i int) string { return fmt.Sprintf("/registry/kind%02d/default/object-%d", i%kinds, i) }

// value is half random, so that it compresses about as real objects do.
func value(size int) string {
	bytes := make([]byte, size)
	rand.Read(bytes[:size/2])
	return string(bytes)
}

func connect(address string) *tenant {
	endpoints, keyspace, _ := strings.Cut(address, "/")
	dial := func(ctx context.Context, endpoint string) (net.Conn, error) {
		if !strings.HasPrefix(endpoint, "127.0.0.1:") {
			log.Fatalf("%s is not on loopback", endpoint)
		}
		conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", endpoint)
		if err == nil && keyspace != "" {
			_, err = fmt.Fprintf(conn, "KEYSPACE %s\n", keyspace)
		}
		return conn, err
	}
	config := etcd.Config{Endpoints: strings.Split(endpoints, ","), Logger: zap.NewNop(),
		DialOptions: []grpc.DialOption{grpc.WithContextDialer(dial)}}
	if *caFile != "" {
		var err error
		config.TLS, err = transport.TLSInfo{TrustedCAFile: *caFile, CertFile: *certFile, KeyFile: *keyFile}.ClientConfig()
		must(err)
	}
	client, err := etcd.New(config)
	must(err)
	return &tenant{client: client}
}

func (t *tenant) fillAndWatch(objects int) {
	ctx, cancel := context.WithTimeout(context.Background(), setupTimeout)
	defer cancel()
	t.objects = objects
	var revision int64
	for from := 0; from < objects; from += 50 {
		var puts []etcd.Op
		for i := from; i < min(from+50, objects); i++ {
			puts = append(puts, etcd.OpPut(keyOf(i), value(objectBytes)))
		}
		reply, err := t.client.Txn(ctx).Then(puts...).Commit()
		if err != nil {
			log.Fatal("filling: ", err)
		}
		revision = reply.Header.Revision
	}
	for kind := range kinds {
		watch := t.client.Watch(etcd.WithRequireLeader(context.Background()), fmt.Sprintf("/registry/kind%02d/", kind),
			etcd.WithPrefix(), etcd.WithPrevKV(), etcd.WithRev(revision+1))
		go func() {
			for reply := range watch {
				for _, event := range reply.Events {
					t.watched.Store(event.Kv.ModRevision, nil)
				}
			}
		}()
	}
}

// pair reads the next object, and updates it unless it has changed since.
func (t *tenant) pair() sample {
	ctx, cancel := context.WithTimeout(context.Background(), pairTimeout)
	defer cancel()
	key, start := keyOf(int(t.pairs.Add(1))%t.objects), time.Now()
	got, err := t.client.Get(ctx, key)
	if err == nil && len(got.Kvs) != 1 {
		err = errors.New("the key is missing")
	}
	if err != nil {
		return sample{start, time.Since(start), classify(err), "read: " + err.Error()}
	}
	updateStart := time.Now()
	reply, err := t.client.Txn(ctx).If(etcd.Compare(etcd.ModRevision(key), "=", got.Kvs[0].ModRevision)).
		Then(etcd.OpPut(key, value(objectBytes))).Commit()
	if err != nil {
		return sample{start, time.Since(updateStart), classify(err), "update: " + err.Error()}
	}
	if !reply.Succeeded {
		return sample{start, time.Since(start), conflicted, ""}
	}
	t.written.Store(reply.Header.Revision, nil)
	return sample{start, time.Since(start), updated, ""}
}

type leaseStats struct {
	sync.Mutex
	// Between two responses for one lease. The client renews about every 2 s.
	longestGap time.Duration
	lost       atomic.Int64
}

// keepLease keeps a new lease alive. It is lost if the server expires it, or answers no renewal for a whole TTL.
func (t *tenant) keepLease(stats *leaseStats) {
	ctx, cancel := context.WithTimeout(context.Background(), setupTimeout)
	defer cancel()
	lease, err := t.client.Grant(ctx, leaseTTLSeconds)
	must(err)
	renewals, err := t.client.KeepAlive(context.Background(), lease.ID)
	must(err)
	go func() {
		last := time.Now()
		for range renewals {
			stats.Lock()
			stats.longestGap, last = max(stats.longestGap, time.Since(last)), time.Now()
			stats.Unlock()
		}
		stats.lost.Add(1)
	}()
}

// missingEvents counts the acknowledged updates whose events do not arrive within five more seconds.
func missingEvents(tenants []*tenant) int {
	for deadline := time.Now().Add(5 * time.Second); ; time.Sleep(100 * time.Millisecond) {
		missing := 0
		for _, t := range tenants {
			for revision := range t.written.Range {
				if _, found := t.watched.Load(revision); !found {
					missing++
				}
			}
		}
		if missing == 0 || time.Now().After(deadline) {
			return missing
		}
	}
}
