package rhea

import (
	"context"
	"errors"
	"iter"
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

// KeysOnly leaves out the values. Each entry's Value is then empty, and puts refuse it.
func KeysOnly() ListOption { return ListOption{parameter{"keysOnly", "true"}} }

// omitted stands for a value that a list left out. Its address tells it from nil and other empty values, which
// programs may write.
var omitted = make([]byte, 0, 1)

func requireValue(key string, value []byte) error {
	if len(value) == 0 && cap(value) == 1 && &value[:1][0] == &omitted[:1][0] {
		return invalid("the value for key %q is from a list with KeysOnly, which has no values", key)
	}
	return nil
}

// Reverse lists from the last key to the first.
func Reverse() ListOption { return ListOption{parameter{"reverse", "true"}} }

// wireEntry has the fields of entries, changes and a transaction's results.
type wireEntry struct {
	Key, Value, Previous                   *string
	KeyBase64, ValueBase64, PreviousBase64 []byte
	Kind                                   Kind
	Version                                Version
	TTLMs                                  int64
	Absent, IsPreviousOmitted              bool
}

// either returns nil only if both forms are missing.
func either(text *string, binary []byte) []byte {
	if text != nil {
		return []byte(*text)
	}
	return binary
}

func (w wireEntry) entry() Entry {
	ttl := time.Duration(w.TTLMs) * time.Millisecond
	return Entry{string(either(w.Key, w.KeyBase64)), either(w.Value, w.ValueBase64), w.Version, ttl}
}

type page struct {
	Entries                      []wireEntry
	Cursor, Position, RangeToken string
}

// pages calls visit until it returns false.
func (c *Client) pages(ctx context.Context, r *request, visit func(page) bool) error {
	defer r.query.Del("cursor")
	for {
		var next page
		r.result = &next
		if _, err := c.do(ctx, r); err != nil || !visit(next) || next.Cursor == "" {
			return err
		}
		r.query.Set("cursor", next.Cursor)
	}
}

// List yields the entries of one instant in the order of their keys, and reads them page by page. An error comes
// last. It is [ErrCompacted] if the snapshot has expired, as it may when a page takes the caller over a minute.
func (c *Client) List(ctx context.Context, keys Range, options ...ListOption) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		r := keys.request("kv")
		for _, option := range options {
			option.apply(r)
		}
		err := c.pages(ctx, r, func(next page) bool {
			for _, w := range next.Entries {
				entry := w.entry()
				if entry.Value == nil {
					entry.Value = omitted
				}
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

// listAll returns all entries and the last page. It starts again if the snapshot expires.
func (c *Client) listAll(ctx context.Context, r *request) (entries []Entry, last page, err error) {
	ctx, cancel := c.withDeadline(ctx)
	defer cancel()
	for failures := 0; ; failures++ {
		entries = nil
		err = c.pages(ctx, r, func(next page) bool {
			for _, w := range next.Entries {
				entries = append(entries, w.entry())
			}
			last = next
			return true
		})
		if err == nil {
			return entries, last, nil
		}
		if !errors.Is(err, ErrCompacted) {
			return nil, page{}, err
		}
		sleep(ctx, backoff(failures))
	}
}
