package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"
)

const floodWriters, floodKeys, floodValueBytes = 64, 10000, 512

// openLoop starts pairs as a Poisson process, however many are outstanding. perSecond is the total for all tenants.
func openLoop(tenants []*tenant, perSecond float64, end time.Time) (wait func() samples) {
	var work sync.WaitGroup
	var lock sync.Mutex
	var all samples
	gap := func() time.Duration {
		return time.Duration(rand.ExpFloat64() * float64(len(tenants)) / perSecond * float64(time.Second))
	}
	for _, t := range tenants {
		work.Go(func() {
			for due := time.Now().Add(gap()); due.Before(end); due = due.Add(gap()) {
				time.Sleep(time.Until(due))
				work.Go(func() {
					result := t.pair()
					lock.Lock()
					defer lock.Unlock()
					all = append(all, result)
				})
			}
		})
	}
	return func() samples {
		work.Wait()
		return all
	}
}

// closedLoop keeps a number of pairs outstanding, and returns how many were served per second.
func closedLoop(tenants []*tenant, outstanding int, length time.Duration) float64 {
	var work sync.WaitGroup
	var count atomic.Int64
	begin := time.Now()
	for range outstanding {
		work.Go(func() {
			for time.Since(begin) < length {
				if tenants[rand.IntN(len(tenants))].pair().outcome&served != 0 {
					count.Add(1)
				} else {
					time.Sleep(250 * time.Millisecond) // refusing immediate retries would lower the peak
				}
			}
		})
	}
	work.Wait()
	return float64(count.Load()) / time.Since(begin).Seconds()
}

// A flood is a closed loop of puts.
type flood struct {
	puts, failures atomic.Int64
	stopped        atomic.Bool
	work           sync.WaitGroup
}

func (f *flood) start(t *tenant) {
	ctx, cancel := context.WithTimeout(context.Background(), setupTimeout+*warmup+*duration)
	for range floodWriters {
		f.work.Go(func() {
			for !f.stopped.Load() {
				if _, err := t.client.Put(ctx, fmt.Sprint("/burst/", rand.IntN(floodKeys)), value(floodValueBytes)); err != nil {
					f.failures.Add(1)
				} else {
					f.puts.Add(1)
				}
			}
		})
	}
	go func() {
		f.work.Wait()
		cancel()
	}()
}

func (f *flood) stop() {
	f.stopped.Store(true)
	f.work.Wait()
}
