package main

import (
	"errors"
	"regexp"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

type outcome int

const (
	updated outcome = 1 << iota
	conflicted
	refused
	failed
	served = updated | conflicted
)

func classify(err error) outcome {
	code := status.Code(err)
	if known, ok := errors.AsType[rpctypes.EtcdError](err); ok {
		code = known.Code()
	}
	if code == codes.ResourceExhausted || code == codes.Unavailable {
		return refused
	}
	return failed
}

// A sample is the result of one pair.
type sample struct {
	start time.Time
	// Of the whole pair if it was served, or else of the call that returned the error.
	latency time.Duration
	outcome outcome
	message string
}

type samples []sample

func (all samples) filter(keep func(sample) bool) samples {
	return slices.DeleteFunc(slices.Clone(all), func(s sample) bool { return !keep(s) })
}

func (all samples) with(outcomes outcome) samples {
	return all.filter(func(s sample) bool { return s.outcome&outcomes != 0 })
}

func (all samples) startedIn(from time.Time, length time.Duration) samples {
	return all.filter(func(s sample) bool { return !s.start.Before(from) && s.start.Sub(from) < length })
}

// quantileMs is 0 without samples.
func (all samples) quantileMs(q float64) float64 {
	if len(all) == 0 {
		return 0
	}
	var latencies []time.Duration
	for _, s := range all {
		latencies = append(latencies, s.latency)
	}
	slices.Sort(latencies)
	return latencies[int(q*float64(len(all)-1))].Seconds() * 1000
}

// errors counts by message, ignoring the numbers in it.
func (all samples) errors() map[string]int {
	counts, numbers := map[string]int{}, regexp.MustCompile(`\d+`)
	for _, s := range all.with(refused | failed) {
		counts[numbers.ReplaceAllString(s.message, "N")]++
	}
	return counts
}
