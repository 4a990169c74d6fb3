package rhea

import (
	"bytes"
	"context"
	"errors"
	"iter"
	"maps"
	"slices"
	"strconv"
	"time"
)

// Range is the keys with Prefix, from Start and below End. An empty field does not restrict it.
type Range struct{ Prefix, Start, End string }

// Prefix is the range of the keys that begin with prefix.
func Prefix(prefix string) Range { return Range{Prefix: prefix} }

// Key is the range of one key.
func Key(key string) Range { return Range{Start: key, End: key + "\x00"} }

func (keys Range) request(path string) *request {
	r := newRequest("GET", path)
	if keys.Prefix != "" || keys == (Range{}) {
		r.query.Set("prefix", keys.Prefix)
	}
	if keys.Start != "" {
		r.query.Set("start", keys.Start)
	}
	if keys.End != "" {
		r.query.Set("end", keys.End)
	}
	return r
}

// ListOption changes what a list returns.
type ListOption struct{ parameter }

// KeysOnly leaves out the values. Each entry's Value is then nil, and puts refuse it.
func KeysOnly() ListOption { return ListOption{parameter{"keysOnly", "true"}} }

// Reverse lists from the last key to the first.
func Reverse() ListOption { return ListOption{parameter{"reverse", "true"}} }

// Limit ends a list after this many entries, which must be at least 1. It is cheaper than leaving the loop.
func Limit(entries int) ListOption { return ListOption{parameter{"remaining", strconv.Itoa(entries)}} }

// Stale lets any replica answer, even while its region has no quorum. The entries may be of any age, and are not of
// one instant.
func Stale() ListOption { return ListOption{parameter{"stale", "true"}} }

// wireEntry has the fields of entries, changes and a transaction's results.
type wireEntry struct {
	Key, Value, Previous                   *string
	KeyBase64, ValueBase64, PreviousBase64 []byte
	Kind                                   Kind
	Version                                Version
	TTLMs                                  int64
	Absent, IsPreviousOmitted              bool
}

// either returns a copy, which is nil only if both forms are missing.
func either(text *string, binary []byte) []byte {
	if text != nil {
		return []byte(*text)
	}
	return bytes.Clone(binary)
}

func (w wireEntry) entry() Entry {
	ttl := time.Duration(w.TTLMs) * time.Millisecond
	return Entry{string(either(w.Key, w.KeyBase64)), either(w.Value, w.ValueBase64), w.Version, ttl}
}

// List yields the entries of one instant in the order of their keys, and reads them page by page. An error comes
// last. It is [ErrCompacted] if the snapshot has expired, as it may when a page takes the caller over a minute.
func (c *Client) List(ctx context.Context, keys Range, options ...ListOption) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		r := keys.request("kv")
		for _, option := range options {
			option.apply(r)
		}
		if limit, err := strconv.Atoi(r.query.Get("remaining")); err == nil && limit < 1 {
			yield(Entry{}, invalid("the Limit is %d: it must be at least 1, or left out", limit))
			return
		}
		err := c.pages(ctx, r, func(next page) bool {
			for entry := range next.all {
				if !yield(entry, nil) {
					return false
				}
			}
			return true
		})
		if err != nil {
			yield(Entry{}, err)
		}
	}
}

// listOnce returns all entries and the last page, and leaves r as it is.
func (c *Client) listOnce(ctx context.Context, r *request) (entries []Entry, last page, err error) {
	own := *r
	own.query, own.header = maps.Clone(r.query), r.header.Clone()
	err = c.pages(ctx, &own, func(next page) bool {
		entries, last = slices.AppendSeq(slices.Grow(entries, next.count), next.all), next
		return true
	})
	if err != nil {
		return nil, page{}, err
	}
	return entries, last, nil
}

// listAll is listOnce within one deadline, but starts again if the snapshot expires.
func (c *Client) listAll(ctx context.Context, r *request) ([]Entry, page, error) {
	ctx, cancel := c.withDeadline(ctx)
	defer cancel()
	for failures := 0; ; failures++ {
		if entries, last, err := c.listOnce(ctx, r); !errors.Is(err, ErrCompacted) {
			return entries, last, err
		}
		sleep(ctx, backoff(failures))
	}
}
