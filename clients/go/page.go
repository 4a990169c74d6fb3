package rhea

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"math"
	"strconv"
	"time"
)

// pageType is the binary form of a page, which docs/internals/batches.md describes.
const pageType = "application/vnd.rhea.page"

const entryHeaderBytes = 15

// The first page has the gateway's default size, for a caller who stops early. Later ones are larger. A cursor lasts a
// minute, so only a caller who took less than quickPage for a page gets the largest.
const (
	laterPageEntries   = "2500"
	largestPageEntries = "10000"
	quickPage          = 100 * time.Millisecond
)

type page struct {
	Entries                      []wireEntry // only in JSON
	Cursor, Position, RangeToken string
	encoded                      []byte // whole entries, only in binary
	count                        int
}

// entryLengths reads an entry's header. value is -1 if the value was left out.
func entryLengths(header []byte) (key, value, version int64) {
	key, value, version = int64(binary.BigEndian.Uint16(header)), int64(binary.BigEndian.Uint32(header[2:])), int64(header[6])
	if value == math.MaxUint32 {
		value = -1
	}
	return key, value, version
}

// parsePage also takes JSON, which is what a gateway answers if a proxy has dropped the Accept header.
func parsePage(contentType string, body []byte) (next page, ok bool) {
	if contentType == pageType {
		body, next.encoded, _ = bytes.Cut(body, []byte("\n"))
	}
	if json.Unmarshal(body, &next) != nil {
		return page{}, false
	}
	next.count = len(next.Entries)
	for rest := next.encoded; len(rest) > 0; next.count++ {
		if len(rest) < entryHeaderBytes {
			return page{}, false
		}
		key, value, version := entryLengths(rest)
		size := entryHeaderBytes + key + max(value, 0) + version
		if size > int64(len(rest)) {
			return page{}, false
		}
		rest = rest[size:]
	}
	return next, true
}

// all yields copies, so that an entry that the caller keeps does not keep its page. A value that was left out is nil.
func (p page) all(yield func(Entry) bool) {
	for _, w := range p.Entries {
		if !yield(w.entry()) {
			return
		}
	}
	for rest := p.encoded; len(rest) > 0; {
		key, value, version := entryLengths(rest)
		entry := Entry{TTL: time.Duration(binary.BigEndian.Uint64(rest[7:])) * time.Millisecond}
		rest = rest[entryHeaderBytes:]
		entry.Key, rest = string(rest[:key]), rest[key:]
		if value >= 0 {
			entry.Value = make([]byte, value)
			rest = rest[copy(entry.Value, rest):]
		}
		entry.Version, rest = Version(rest[:version]), rest[version:]
		if !yield(entry) {
			return
		}
	}
}

func (c *Client) readPage(ctx context.Context, r *request) (page, error) {
	result, err := c.do(ctx, r)
	if err != nil {
		return page{}, err
	}
	next, ok := parsePage(result.header.Get("Content-Type"), result.body)
	if !ok {
		return page{}, newError("UNEXPECTED_RESPONSE", "the response is not a page of a list")
	}
	return next, nil
}

// pages calls visit until it returns false, and meanwhile reads the next page. It changes r, a list's first request.
func (c *Client) pages(ctx context.Context, r *request, visit func(page) bool) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	r.header.Set("Accept", pageType)
	current, err := c.readPage(ctx, r)
	for limit := laterPageEntries; err == nil && current.Cursor != ""; {
		r.query.Set("cursor", current.Cursor)
		r.query.Set("limit", limit)
		if remaining, err := strconv.Atoi(r.query.Get("remaining")); err == nil {
			r.query.Set("remaining", strconv.Itoa(remaining-current.count))
		}
		var next page
		var nextErr error
		done := make(chan struct{})
		go func() {
			defer close(done)
			next, nextErr = c.readPage(ctx, r)
		}()
		began := time.Now()
		if !visit(current) {
			return nil
		}
		if limit = laterPageEntries; time.Since(began) < quickPage {
			limit = largestPageEntries
		}
		<-done
		current, err = next, nextErr
	}
	if err == nil {
		visit(current)
	}
	return err
}
