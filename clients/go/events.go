package rhea

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"strings"
	"time"
)

// idleLimit is three of a gateway's heartbeats.
const idleLimit = 30 * time.Second

// event is a server-sent event.
type event struct {
	name, id string
	data     []byte
}

// readEvent returns only complete events, so a broken stream yields neither data without its id nor the reverse.
func readEvent(lines *bufio.Reader) (event, error) {
	var next event
	for {
		line, err := lines.ReadBytes('\n')
		if err != nil {
			return event{}, err
		}
		line = bytes.TrimRight(line, "\r\n")
		if len(line) == 0 && next.name != "" {
			return next, nil
		}
		name, value, _ := bytes.Cut(line, []byte(":"))
		value = bytes.TrimPrefix(value, []byte(" "))
		switch string(name) {
		case "event":
			next.name = string(value)
		case "id":
			next.id = string(value)
		case "data":
			next.data = value
		}
	}
}

// idleReader runs its timer only during a read, so that a slow consumer does not count as a silent gateway.
type idleReader struct {
	io.Reader
	timer *time.Timer
}

func (r idleReader) Read(buffer []byte) (int, error) {
	r.timer.Reset(idleLimit)
	defer r.timer.Stop()
	return r.Reader.Read(buffer)
}

// follow passes each event's id and data to visit until that returns false, and reconnects after the last event.
func follow[Data any](ctx context.Context, c *Client, r *request, visit func(event, Data) bool) error {
	return followReporting(ctx, c, r, c.newOutage(), visit)
}

type outageReporter interface {
	interrupt(cause error, isLong bool)
	end(isConnected bool)
}

func followReporting[Data any](ctx context.Context, c *Client, r *request, o outageReporter, visit func(event, Data) bool) error {
	o.interrupt(nil, false)
	defer o.end(false)
	ctx, stop := c.untilClosed(ctx)
	defer stop()
	var last *Error
	started := r.header.Get("Last-Event-ID") != ""
	for failures := 0; ctx.Err() == nil; failures++ {
		turn, events := c.failures.Load(), 0
		var malformed error
		failure := c.stream(ctx, r, turn, func(next event) bool {
			var data Data
			if malformed = json.Unmarshal(next.data, &data); malformed != nil {
				return false
			}
			if next.id != "" {
				r.header.Set("Last-Event-ID", next.id)
			}
			// Every stream has a first event, also one that fails right after it.
			if started, events = true, events+1; events > 1 {
				failures = 0
			} else {
				c.login.accept()
				o.end(true)
			}
			return visit(next, data)
		})
		if malformed != nil {
			return newError("UNEXPECTED_RESPONSE", "an event is not JSON: "+malformed.Error())
		}
		if failure == nil {
			return nil
		}
		failure.MaybeApplied = false
		resumable := started && c.login.mayRecover(failure)
		if !failure.temporary && !resumable {
			return failure
		}
		if ctx.Err() != context.Canceled {
			c.failOver(turn, failure)
		}
		if ctx.Err() == nil {
			last = failure
			// The gateway has been silent, or out of contact with a region, for half a minute.
			isLost := failure.Code == "UNAVAILABLE" && failure.Status != 0 || errors.Is(failure, context.DeadlineExceeded)
			o.interrupt(failure, isLost && events > 0)
		}
		sleep(ctx, max(backoff(failures), failure.retryAfter))
	}
	return interrupted(ctx, last)
}

// stream reads one connection. It returns nil if visit has returned false.
func (c *Client) stream(ctx context.Context, r *request, turn uint64, visit func(event) bool) *Error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	timer := time.AfterFunc(attemptLimit(ctx), func() { cancel(context.DeadlineExceeded) })
	defer timer.Stop()
	opened, failure := c.open(ctx, r, turn)
	if failure != nil {
		return failure
	}
	defer opened.Body.Close()
	if !strings.HasPrefix(opened.Header.Get("Content-Type"), "text/event-stream") {
		return unexpected(opened, nil)
	}
	lines := bufio.NewReader(idleReader{opened.Body, timer})
	for {
		next, err := readEvent(lines)
		if err == nil {
			err = ctx.Err()
		}
		if err != nil {
			return connectionError(err, false)
		}
		if next.name == "problem" {
			if failure = parseProblem(next.data, ""); failure == nil {
				failure = unexpected(opened, next.data)
			}
			return failure
		}
		if !visit(next) {
			return nil
		}
	}
}
