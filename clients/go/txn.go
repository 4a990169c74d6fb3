package rhea

import (
	"bytes"
	"cmp"
	"context"
	"time"
)

// Txn is applied atomically, across regions too, if all its checks hold. Gets see the state before its writes, and
// deletes come before puts.
type Txn struct {
	Checks  []Check
	Gets    []string
	Deletes []string
	Puts    []Put
}

// Put is a write in a transaction. By default the key keeps its expiry if the transaction checks or gets it, and
// otherwise becomes permanent.
type Put struct {
	Key string
	// Value must not be nil.
	Value []byte
	// TTL is 0 for none, or at least a millisecond.
	TTL time.Duration
	// KeepTTL is as the option [KeepTTL].
	KeepTTL bool
	// NoTTL makes the key permanent.
	NoTTL bool
}

// TxnResult is in the order of the transaction's Gets and Puts.
type TxnResult struct {
	// Gets has nil for a key that does not exist.
	Gets []*Entry
	// Versions can have empty ones, if a commit across regions was interrupted or had to be sent again.
	Versions []Version
}

// Check is a condition of a transaction. [Lock.Check] and [Client.ListForTxn] return others.
type Check struct{ fields fields }

// HasVersion holds if the key has this version.
func HasVersion(key string, version Version) Check {
	return Check{fields{"keyBase64": []byte(key), "version": version}}
}

// HasValue holds if the key has this value, which must not be nil. For a key that must not exist, use [Absent].
func HasValue(key string, value []byte) Check {
	return Check{fields{"keyBase64": []byte(key), "valueBase64": bytes.Clone(value)}}
}

// Absent holds if the key does not exist.
func Absent(key string) Check { return Check{fields{"keyBase64": []byte(key), "absent": true}} }

// HasToken holds while the lock is held with this fencing token.
func HasToken(lock string, token int64) Check {
	return Check{fields{"keyBase64": []byte(lock), "fencingToken": token}}
}

// ListForTxn returns up to 16,384 entries, and a check that holds until a key in the range is added, written or
// removed.
func (c *Client) ListForTxn(ctx context.Context, keys Range) ([]Entry, Check, error) {
	r := keys.request("kv")
	r.query.Set("forTransaction", "true")
	entries, last, err := c.listAll(ctx, r)
	return entries, Check{fields{"rangeToken": last.RangeToken}}, err
}

// Commit runs a transaction. If a check does not hold, it fails with [ErrConditionFailed], and [Error.FailedCheck]
// says which.
func (c *Client) Commit(ctx context.Context, txn Txn) (TxnResult, error) {
	if err := txn.refusal(); err != nil {
		return TxnResult{}, err
	}
	body := struct {
		Checks  []fields  `json:"checks,omitempty"`
		Gets    []wireKey `json:"gets,omitempty"`
		Deletes []wireKey `json:"deletes,omitempty"`
		Puts    []wirePut `json:"puts,omitempty"`
	}{
		convert(txn.Checks, func(check Check) fields { return check.fields }),
		convert(txn.Gets, wireKeyOf), convert(txn.Deletes, wireKeyOf), convert(txn.Puts, Put.wire),
	}
	type written struct{ Version Version }
	var result struct {
		Gets []wireEntry
		Puts []written
	}
	if err := c.post(ctx, "txn", body, &result); err != nil {
		return TxnResult{}, err
	}
	found := func(w wireEntry) *Entry {
		if w.Absent {
			return nil
		}
		entry := w.entry()
		return &entry
	}
	return TxnResult{convert(result.Gets, found), convert(result.Puts, func(w written) Version { return w.Version })}, nil
}

func (txn Txn) refusal() *Error {
	for i, check := range txn.Checks {
		if value, ok := check.fields["valueBase64"].([]byte); check.fields == nil || ok && value == nil {
			return invalid("check %d is unset, or its value is nil: use Absent for a key that must not exist", i)
		}
	}
	for _, put := range txn.Puts {
		if put.KeepTTL && put.NoTTL {
			return invalid("the put of key %q has both KeepTTL and NoTTL", put.Key)
		}
		if err := cmp.Or(requireValue(put.Key, put.Value), requireUnit("a TTL", cmp.Or(put.TTL, time.Millisecond))); err != nil {
			return err
		}
	}
	return nil
}

type wireKey struct {
	Key []byte `json:"keyBase64"`
}

func wireKeyOf(key string) wireKey { return wireKey{[]byte(key)} }

type wirePut struct {
	wireKey
	Value   []byte `json:"valueBase64"`
	TTLMs   *int64 `json:"ttlMs,omitempty"`
	KeepTTL *bool  `json:"keepTtl,omitempty"`
}

func (p Put) wire() wirePut {
	result := wirePut{wireKey: wireKeyOf(p.Key), Value: p.Value}
	if p.TTL != 0 {
		result.TTLMs = new(milliseconds(p.TTL))
	}
	if p.KeepTTL || p.NoTTL {
		result.KeepTTL = &p.KeepTTL
	}
	return result
}

// convert never returns nil, which would be null in JSON.
func convert[From, To any](items []From, each func(From) To) []To {
	result := make([]To, len(items))
	for i, item := range items {
		result[i] = each(item)
	}
	return result
}
