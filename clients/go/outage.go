package rhea

import (
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"
)

// outage reports once when a stream has been interrupted for too long, and once when it is back.
type outage struct {
	logger      *slog.Logger
	onStale     func(error) // nil: the logger is warned
	onRecovered func()
	stale       atomic.Bool

	mutex sync.Mutex  // also keeps the callbacks in order
	timer *time.Timer // set while the stream is interrupted
	cause error
	// staleAfter lets a stream move to another gateway without a report.
	staleAfter time.Duration
}

func (c *Client) newOutage() *outage { return &outage{logger: c.logger, staleAfter: 5 * time.Second} }

// interrupt says that there is no stream. isLong means that changes have been missing for a while already.
func (o *outage) interrupt(cause error, isLong bool) {
	o.mutex.Lock()
	defer o.mutex.Unlock()
	if cause != nil {
		o.cause = cause
	}
	if isLong {
		o.report()
	}
	if o.timer != nil {
		return
	}
	var timer *time.Timer
	timer = time.AfterFunc(o.staleAfter, func() {
		o.mutex.Lock()
		defer o.mutex.Unlock()
		if o.timer == timer {
			o.report()
		}
	})
	o.timer = timer
}

func (o *outage) report() {
	if o.stale.Swap(true) {
		return
	}
	cause := o.cause
	if cause == nil {
		failure := newError("UNAVAILABLE", "no gateway has answered for "+o.staleAfter.String())
		failure.temporary, cause = true, failure
	}
	if o.onStale != nil {
		o.onStale(cause)
	} else {
		o.logger.Warn("rhea: a watch is stale, and keeps reconnecting", "error", cause)
	}
}

// lastFailure is nil while there is a stream.
func (o *outage) lastFailure() (failure *Error) {
	o.mutex.Lock()
	defer o.mutex.Unlock()
	errors.As(o.cause, &failure)
	return failure
}

// end says that a stream has begun, or else that none is wanted any more.
func (o *outage) end(isConnected bool) {
	o.mutex.Lock()
	defer o.mutex.Unlock()
	if o.timer != nil {
		o.timer.Stop()
	}
	o.timer, o.cause = nil, nil
	if !isConnected || !o.stale.Swap(false) {
		return
	}
	if o.onRecovered != nil {
		o.onRecovered()
	} else if o.onStale == nil {
		o.logger.Info("rhea: a stale watch has reconnected")
	}
}
