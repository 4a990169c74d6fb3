// driver CREDENTIALS_DIR URL...: runs the commands of ../driver.ts with the Go client.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"log"
	"os"
	"strconv"
	"sync"
	"time"

	rhea "rhea/clients/go"
)

// latin1 is bytes, which JSON carries as one character each.
type latin1 string

func (l *latin1) UnmarshalText(text []byte) error {
	var data []byte
	for _, character := range string(text) {
		data = append(data, byte(character))
	}
	*l = latin1(data)
	return nil
}

func text[T ~string | ~[]byte](data T) string {
	var characters []rune
	for _, b := range []byte(data) {
		characters = append(characters, rune(b))
	}
	return string(characters)
}

type object = map[string]any

type command struct {
	ID, Target, Limit                                int
	Op, Holder, Position                             string
	Key, Prefix, Start, End                          latin1
	Value                                            *latin1
	Version                                          *rhea.Version
	TTLMs, TimeoutMs, Count                          int64
	WaitMs                                           *int64
	At                                               time.Time
	KeepTTL                                          *bool
	Absent, Reverse, KeysOnly, Previous, List, Saved bool
	Stale                                            bool
	Checks, Puts                                     []command
	Gets, Deletes                                    []latin1
}

func (c command) keepsTTL(given bool) bool { return c.KeepTTL != nil && *c.KeepTTL == given }

func ms(count int64) time.Duration { return time.Duration(count) * time.Millisecond }

var (
	kv      *rhea.Client
	mutex   sync.Mutex
	cancels sync.Map
	lease   *rhea.Lease
	cache   *rhea.Cache
	watched *rhea.Watch
	saved   rhea.Check // of the last lock or listForTxn
)

func locked(run func()) {
	mutex.Lock()
	defer mutex.Unlock()
	run()
}

func emit(message object) {
	locked(func() {
		if err := json.NewEncoder(os.Stdout).Encode(message); err != nil {
			log.Fatal(err)
		}
	})
}

func main() {
	var err error
	if kv, err = rhea.New(rhea.Config{CredentialsDir: os.Args[1], Endpoints: os.Args[2:]}); err != nil {
		log.Fatal(err)
	}
	var running sync.WaitGroup
	defer running.Wait()
	for input := json.NewDecoder(os.Stdin); input.More(); {
		var c command
		if err := input.Decode(&c); err != nil {
			log.Fatal(err)
		}
		ctx, cancel := context.WithCancel(context.Background())
		cancels.Store(c.ID, cancel)
		running.Add(1)
		go func() {
			defer running.Done()
			ctx, cancel := ctx, cancel
			if c.TimeoutMs > 0 {
				ctx, cancel = context.WithTimeout(ctx, ms(c.TimeoutMs))
			}
			defer cancel()
			if result, err := run(ctx, c); err != nil {
				emit(object{"id": c.ID, "error": describe(err)})
			} else {
				emit(object{"id": c.ID, "result": result})
			}
		}()
	}
}

func describe(err error) object {
	result := object{"kind": "other", "message": err.Error(), "isUnknown": errors.Is(err, rhea.ErrOutcomeUnknown)}
	if failure := (*rhea.Error)(nil); errors.As(err, &failure) {
		result["code"], result["failedCheck"] = failure.Code, failure.FailedCheck
	}
	for _, kind := range []struct {
		name string
		err  error
	}{
		{"unavailable", rhea.ErrUnavailable}, {"condition", rhea.ErrConditionFailed}, {"compacted", rhea.ErrCompacted},
		{"held", rhea.ErrLockHeld}, {"lost", rhea.ErrLeaseLost}, {"unknown", rhea.ErrOutcomeUnknown},
		{"history", rhea.ErrHistoryUnavailable}, {"policy", rhea.ErrPolicyViolation}, {"quota", rhea.ErrQuotaExceeded},
		{"cancelled", context.Canceled}, {"closed", rhea.ErrClosed},
	} {
		if errors.Is(err, kind.err) {
			result["kind"] = kind.name
		}
	}
	return result
}

func entry(e rhea.Entry) object {
	return object{"key": text(e.Key), "value": text(e.Value), "version": e.Version, "hasTtl": e.TTL > 0}
}

func entries(all []rhea.Entry) []object {
	result := []object{}
	for _, e := range all {
		result = append(result, entry(e))
	}
	return result
}

func holder(h rhea.Holder) object {
	if h == (rhea.Holder{}) {
		return nil
	}
	return object{"name": h.Name, "token": h.Token}
}

func (c command) conditions() (conditions []rhea.Condition) {
	if c.Version != nil {
		conditions = append(conditions, rhea.IfVersion(*c.Version))
	}
	if c.Absent {
		conditions = append(conditions, rhea.IfAbsent())
	}
	return conditions
}

func run(ctx context.Context, c command) (result any, err error) {
	key := string(c.Key)
	switch c.Op {
	case "get":
		get := kv.Get
		if c.Stale {
			get = kv.GetStale
		}
		found, err := get(ctx, key)
		if errors.Is(err, rhea.ErrNotFound) {
			return nil, nil
		}
		return entry(found), err
	case "getAt":
		found, err := kv.GetAt(ctx, key, c.At)
		if errors.Is(err, rhea.ErrNotFound) {
			return nil, nil
		}
		return entry(found), err
	case "history":
		return history(ctx, key)
	case "put":
		return put(ctx, c)
	case "delete":
		return nil, kv.Delete(ctx, key, c.conditions()...)
	case "deletePrefix":
		return nil, kv.DeletePrefix(ctx, string(c.Prefix))
	case "sequence":
		return kv.Sequence(ctx, key, c.Count)
	case "increment":
		_, err = kv.Update(ctx, key, func(old []byte) ([]byte, error) {
			if old == nil {
				return []byte("1"), nil
			}
			count, err := strconv.Atoi(string(old))
			return []byte(strconv.Itoa(count + 1)), err
		})
	case "list", "listAt":
		return list(ctx, c)
	case "listForTxn":
		all, check, err := kv.ListForTxn(ctx, rhea.Prefix(string(c.Prefix)))
		locked(func() { saved = check })
		return entries(all), err
	case "txn":
		return commit(ctx, c)
	case "watch":
		err = watch(ctx, c)
	case "lock", "keepAlive":
		err = hold(ctx, c)
	case "held":
		locked(func() { result = lease.Err() == nil })
	case "isWatchStale":
		locked(func() { result = watched.Stale() })
	case "cached":
		if locked(func() {
			if cache == nil {
				cache, err = kv.Cache(ctx, rhea.Prefix(string(c.Prefix)), rhea.CacheConfig{})
			}
		}); err != nil {
			return nil, err
		}
		all, err := cache.Entries()
		return object{"entries": entries(all), "isStale": cache.Stale()}, err
	case "holder":
		found, err := kv.Holder(ctx, key)
		if errors.Is(err, rhea.ErrNotFound) {
			return nil, nil
		}
		return holder(found), err
	case "observe":
		for found, err := range kv.Observe(ctx, key) {
			if err != nil {
				return nil, err
			}
			emit(object{"id": c.ID, "event": holder(found)})
		}
	case "cancel":
		cancel, _ := cancels.Load(c.Target)
		cancel.(context.CancelFunc)()
	case "close":
		kv.Close()
	default:
		log.Fatalf("unknown command %s", c.Op)
	}
	return result, err
}

func put(ctx context.Context, c command) (rhea.Version, error) {
	var options []rhea.PutOption
	for _, condition := range c.conditions() {
		options = append(options, condition)
	}
	if c.TTLMs != 0 {
		options = append(options, rhea.WithTTL(ms(c.TTLMs)))
	}
	if c.keepsTTL(true) {
		options = append(options, rhea.KeepTTL())
	}
	if c.keepsTTL(false) {
		options = append(options, rhea.NoTTL())
	}
	return kv.Put(ctx, string(c.Key), []byte(*c.Value), options...)
}

func history(ctx context.Context, key string) (result []object, err error) {
	versions, err := kv.History(ctx, key)
	for _, v := range versions {
		fields := object{
			"kind": v.Kind, "version": v.Version, "value": nil, "isOmitted": v.ValueOmitted,
			"ttlMs": v.TTL.Milliseconds(), "author": v.Author, "timeMs": nil,
		}
		if v.Value != nil {
			fields["value"] = text(v.Value)
		}
		if !v.Time.IsZero() {
			fields["timeMs"] = v.Time.UnixMilli()
		}
		result = append(result, fields)
	}
	return result, err
}

func list(ctx context.Context, c command) (any, error) {
	var options []rhea.ListOption
	if c.Reverse {
		options = append(options, rhea.Reverse())
	}
	if c.KeysOnly {
		options = append(options, rhea.KeysOnly())
	}
	if c.Stale {
		options = append(options, rhea.Stale())
	}
	if c.Limit > 0 {
		options = append(options, rhea.Limit(c.Limit))
	}
	keys := rhea.Range{Prefix: string(c.Prefix), Start: string(c.Start), End: string(c.End)}
	listed := kv.List(ctx, keys, options...)
	if c.Op == "listAt" {
		listed = kv.ListAt(ctx, keys, c.At, options...)
	}
	var all []rhea.Entry
	for found, err := range listed {
		if err != nil {
			return nil, err
		}
		all = append(all, found)
	}
	return entries(all), nil
}

func (c command) check() (check rhea.Check) {
	switch key := string(c.Key); {
	case c.Saved:
		locked(func() { check = saved })
		return check
	case c.Version != nil:
		return rhea.HasVersion(key, *c.Version)
	case c.Value != nil:
		return rhea.HasValue(key, []byte(*c.Value))
	default:
		return rhea.Absent(key)
	}
}

func commit(ctx context.Context, c command) (any, error) {
	var txn rhea.Txn
	for _, check := range c.Checks {
		txn.Checks = append(txn.Checks, check.check())
	}
	for _, key := range c.Gets {
		txn.Gets = append(txn.Gets, string(key))
	}
	for _, key := range c.Deletes {
		txn.Deletes = append(txn.Deletes, string(key))
	}
	for _, p := range c.Puts {
		txn.Puts = append(txn.Puts, rhea.Put{Key: string(p.Key), Value: []byte(*p.Value), TTL: ms(p.TTLMs), KeepTTL: p.keepsTTL(true), NoTTL: p.keepsTTL(false)})
	}
	result, err := kv.Commit(ctx, txn)
	gets := make([]object, len(result.Gets))
	for i, found := range result.Gets {
		if found != nil {
			gets[i] = entry(*found)
		}
	}
	return object{"gets": gets, "versions": result.Versions}, err
}

func watch(ctx context.Context, c command) (err error) {
	keys := rhea.Prefix(string(c.Prefix))
	if c.Key != "" {
		keys = rhea.Key(string(c.Key))
	}
	var options []rhea.WatchOption
	if c.Previous {
		options = append(options, rhea.WithPrevious())
	}
	if c.Position != "" {
		options = append(options, rhea.From(c.Position))
	}
	var listed []rhea.Entry
	var w *rhea.Watch
	if c.List {
		listed, w, err = kv.ListAndWatch(ctx, keys, options...)
	} else {
		w, err = kv.Watch(ctx, keys, options...)
	}
	if err != nil {
		return err
	}
	locked(func() { watched = w })
	emit(object{"id": c.ID, "event": object{"entries": entries(listed), "changes": []object{}, "position": w.Position()}})
	for batch, err := range w.Changes(ctx) {
		if err != nil {
			return err
		}
		var changes []object
		for _, change := range batch {
			changes = append(changes, object{
				"kind": change.Kind, "key": text(change.Key), "value": text(change.Value), "previous": text(change.Previous),
			})
		}
		emit(object{"id": c.ID, "event": object{"changes": changes, "position": w.Position()}})
	}
	return nil
}

// hold keeps a lease until the command is cancelled or the lease ends.
func hold(ctx context.Context, c command) error {
	key, ttl := string(c.Key), ms(c.TTLMs)
	during := func(ctx context.Context, held *rhea.Lease, check rhea.Check, event any) error {
		locked(func() { lease, saved = held, check })
		emit(object{"id": c.ID, "event": event})
		<-ctx.Done()
		return context.Cause(ctx)
	}
	if c.Op == "lock" && c.WaitMs == nil {
		return kv.Lead(ctx, key, c.Holder, ttl, func(ctx context.Context, lock *rhea.Lock) error {
			return during(ctx, lock.Lease, lock.Check(), lock.Token)
		})
	}
	untilEnd := func(held *rhea.Lease, check rhea.Check, event any) error {
		defer held.Release()
		term, cancel := context.WithCancel(held.Context())
		defer context.AfterFunc(ctx, cancel)()
		return during(term, held, check, event)
	}
	if c.Op == "keepAlive" {
		live, err := kv.KeepAlive(ctx, key, []byte(*c.Value), ttl, c.conditions()...)
		if err != nil {
			return err
		}
		return untilEnd(live.Lease, rhea.HasVersion(key, live.Version), live.Version)
	}
	acquire, wait := kv.TryLock, ctx
	if *c.WaitMs > 0 {
		limited, cancel := context.WithTimeout(ctx, ms(*c.WaitMs))
		defer cancel()
		acquire, wait = kv.Lock, limited
	}
	lock, err := acquire(wait, key, ttl, rhea.WithHolder(c.Holder))
	if err != nil {
		return err
	}
	return untilEnd(lock.Lease, lock.Check(), lock.Token)
}
