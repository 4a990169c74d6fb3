package rhea

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"
)

// docs/internals/batches.md gives the reasons for these.
const (
	batchCalls = 256
	batchBytes = 256 << 10
	// promptBatches may be in flight without a pause between them. With n in flight, the pause is n times batchPause.
	promptBatches = 2
	batchPause    = 5 * time.Millisecond
)

// call is one attempt of a request.
type call struct {
	request *request
	message message
	outcome chan outcome // has room for the only one
	// The queue's mutex guards these.
	batch   *batch // nil while it is queued
	isEnded bool   // it has its outcome, or its caller has left
}

type outcome struct {
	response *response
	failure  *Error
	turn     uint64 // names the gateway
}

// batch is one HTTP request.
type batch struct {
	calls     []*call
	turn      uint64
	started   time.Time
	awaited   int // calls that have not ended; the queue's mutex guards it
	cancel    context.CancelFunc
	done      chan struct{}
	maybeSent bool // valid once done is closed
}

// queue sends the calls that are waiting at one moment as one batch.
type queue struct {
	client   *Client
	mutex    sync.Mutex
	waiting  []*call
	inFlight int
	// isStarting is true from the decision to send a batch until it has taken its calls.
	isStarting bool
	lastStart  time.Time
	lastSize   int // the calls in the last batch
	timer      *time.Timer
}

// attempt sends a request in the next batch, and waits until ctx ends, or for the limit from when it has left.
func (q *queue) attempt(ctx context.Context, r *request, limit time.Duration) outcome {
	if r.method == "GET" && q.enterAlone() {
		defer q.leave()
		return q.client.attemptAlone(ctx, r, limit)
	}
	next := &call{request: r, message: encodeCall(r), outcome: make(chan outcome, 1)}
	q.mutex.Lock()
	q.waiting = append(q.waiting, next)
	q.schedule()
	q.mutex.Unlock()
	timer := time.NewTimer(limit)
	defer timer.Stop()
	for {
		select {
		case result := <-next.outcome:
			return result
		case <-ctx.Done():
			return q.abandon(next, ctx.Err())
		case <-timer.C:
		}
		// A backlog says nothing about the gateway.
		if left := limit - q.sinceSent(next); left > 0 {
			timer.Reset(left)
		} else {
			return q.abandon(next, fmt.Errorf("no answer within %v: %w", limit.Round(time.Millisecond), context.DeadlineExceeded))
		}
	}
}

// enterAlone counts a read as in flight, if no other call is likely to join it. As an ordinary request it is cheaper.
func (q *queue) enterAlone() bool {
	q.mutex.Lock()
	defer q.mutex.Unlock()
	if q.lastSize > 1 || len(q.waiting) > 0 || q.inFlight >= promptBatches {
		return false
	}
	q.inFlight, q.lastStart = q.inFlight+1, time.Now()
	return true
}

func (q *queue) leave() {
	q.mutex.Lock()
	defer q.mutex.Unlock()
	q.inFlight--
	q.schedule()
}

func (q *queue) sinceSent(c *call) time.Duration {
	q.mutex.Lock()
	defer q.mutex.Unlock()
	if c.batch == nil {
		return 0
	}
	return time.Since(c.batch.started)
}

// abandon cancels a batch that nobody awaits any more, and then learns whether it has reached the network.
func (q *queue) abandon(c *call, cause error) outcome {
	q.mutex.Lock()
	if c.isEnded {
		q.mutex.Unlock()
		return <-c.outcome
	}
	c.isEnded = true
	b := c.batch
	if b == nil {
		q.mutex.Unlock()
		return outcome{failure: connectionError(cause, false), turn: noTurn}
	}
	b.awaited--
	isLast := b.awaited == 0
	q.mutex.Unlock()
	if isLast {
		b.cancel()
		<-b.done
	}
	cause = fmt.Errorf("%s: %w", q.client.endpoint(b.turn), cause)
	return outcome{failure: connectionError(cause, !isLast || b.maybeSent), turn: b.turn}
}

// schedule starts a batch now or later, if calls are waiting. The mutex must be held.
func (q *queue) schedule() {
	if len(q.waiting) == 0 || q.isStarting {
		return
	}
	pause := time.Duration(q.inFlight)*batchPause - time.Since(q.lastStart)
	switch {
	case q.inFlight < promptBatches || pause <= 0:
		q.isStarting = true
		q.inFlight++
		go q.send()
	case q.timer == nil:
		q.timer = time.AfterFunc(pause, func() {
			q.mutex.Lock()
			defer q.mutex.Unlock()
			q.timer = nil
			q.schedule()
		})
	}
}

func (q *queue) send() {
	q.yieldToCallers()
	ctx, cancel := context.WithCancel(q.client.lifetime)
	defer cancel()
	b := &batch{turn: q.client.failures.Load(), cancel: cancel, done: make(chan struct{})}
	if sessions := q.take(b); len(b.calls) > 0 {
		failure := q.exchange(ctx, b, encodeBatch(b.calls, sessions))
		b.maybeSent = failure == nil || failure.MaybeApplied
		for _, c := range b.calls {
			if failure != nil {
				own := *failure
				q.deliver(c, outcome{failure: &own})
			}
		}
	}
	close(b.done)
	q.leave()
}

// yieldToCallers lets those that the last results have woken call again, so that they share the batch. It never sleeps.
func (q *queue) yieldToCallers() {
	for before, now := -1, 0; before < now && now < batchCalls; {
		runtime.Gosched()
		q.mutex.Lock()
		before, now = max(now, 1), len(q.waiting)
		q.mutex.Unlock()
	}
}

// take moves waiting calls to the batch, and returns the session fields of its writes. It gives them their
// identities under the queue's mutex, so that no write gets one after its caller has left.
func (q *queue) take(b *batch) []string {
	q.mutex.Lock()
	defer q.mutex.Unlock()
	var writes []*identity
	taken, size := 0, 0
	for ; taken < len(q.waiting) && len(b.calls) < batchCalls; taken++ {
		c := q.waiting[taken]
		if c.isEnded {
			continue
		}
		if size += len(c.message.line) + len(c.message.body); size > batchBytes && len(b.calls) > 0 {
			break
		}
		c.batch, b.calls = b, append(b.calls, c)
		if c.message.hasSession {
			writes = append(writes, &c.request.identity)
		}
	}
	q.waiting = slices.Delete(q.waiting, 0, taken)
	b.awaited, b.started = len(b.calls), time.Now()
	q.isStarting, q.lastStart, q.lastSize = false, b.started, len(b.calls)
	q.schedule()
	return q.client.sessions.fields(writes)
}

// exchange delivers the results as they arrive. Its error is that of the calls that are left.
func (q *queue) exchange(ctx context.Context, b *batch, body []byte) *Error {
	header := http.Header{"Content-Type": {batchType}}
	opened, failure := q.client.open(ctx, &request{method: "POST", path: "/v1/batch", header: header, body: body}, b.turn)
	if failure != nil {
		if failure.Code == "UNKNOWN_PATH" {
			failure.Detail = "the gateway takes no batches: check the endpoint, and upgrade the cluster before its clients"
		}
		return failure
	}
	defer opened.Body.Close()
	if !strings.HasPrefix(opened.Header.Get("Content-Type"), batchType) {
		start, _ := io.ReadAll(io.LimitReader(opened.Body, 200))
		failure = unexpected(opened, bytes.TrimSpace(start))
		failure.MaybeApplied = true
		return failure
	}
	results := readers.Get().(*bufio.Reader)
	defer readers.Put(results)
	results.Reset(opened.Body)
	for left := len(b.calls); left > 0; left-- {
		next, err := readResult(results)
		if err == nil && next.index >= len(b.calls) {
			err = errMalformed
		}
		if err != nil {
			return connectionError(err, true)
		}
		if left == 1 {
			// Frees the connection before the last caller calls again.
			results.Peek(1)
		}
		if !q.deliver(b.calls[next.index], next.outcome()) {
			break
		}
	}
	return nil
}

var readers = sync.Pool{New: func() any { return bufio.NewReaderSize(nil, 16<<10) }}

// deliver does nothing for a call that has ended. It returns whether another call of the batch is awaited.
func (q *queue) deliver(c *call, result outcome) bool {
	q.mutex.Lock()
	defer q.mutex.Unlock()
	if !c.isEnded {
		c.isEnded, result.turn = true, c.batch.turn
		c.batch.awaited--
		c.outcome <- result
	}
	return c.batch.awaited > 0
}
