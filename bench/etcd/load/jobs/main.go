// Jobs runs the everyday jobs of an application, each through the client that a Go programmer would use.
// Usage: jobs rhea|etcd ENDPOINT,... JOB CALLERS SECONDS
package main

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"log"
	random "math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
)

const keys, watchers = 20_000, 200

var ctx = context.Background()

// store is what both clients can do. Each method ends the program if it fails.
type store interface {
	put(key string, value []byte)
	get(key string) []byte
	update(key string, value []byte) // read, then write if unchanged
	putThree(keys [3]string, value []byte)
	list(prefix string) int
	lockAndUnlock(caller int, name string)
	watch(prefix string, changed func()) // returns once the watch has begun
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func bytes(n int) []byte {
	value := make([]byte, n)
	must(rand.Read(value))
	return value
}

func key(i int) string { return fmt.Sprintf("jobs/k/%05d", i) }

// jobOf returns one step of a job. Callers write keys of their own, except in lock-contended.
func jobOf(s store, name string, callers int) func(caller int) {
	own := func(caller int) string { return key(random.IntN(keys/callers)*callers + caller) }
	switch name {
	case "put":
		return func(c int) { s.put(own(c), bytes(100)) }
	case "get":
		return func(c int) {
			if len(s.get(own(c))) != 100 {
				log.Fatal("wrong value")
			}
		}
	case "update":
		return func(c int) { s.update(own(c), bytes(100)) }
	case "txn":
		return func(c int) {
			first := random.IntN(keys/callers - 2)
			s.putThree([3]string{key(first*callers + c), key((first+1)*callers + c), key((first+2)*callers + c)}, bytes(100))
		}
	case "put-256k":
		value := bytes(256 << 10)
		return func(c int) { s.put(fmt.Sprint("jobs/large/", c), value) }
	case "list":
		return func(int) {
			if n := s.list("jobs/k/"); n != keys {
				log.Fatalf("listed %d keys", n)
			}
		}
	case "lock":
		return func(c int) { s.lockAndUnlock(c, fmt.Sprint("jobs/lock/", c)) }
	case "lock-contended":
		return func(c int) { s.lockAndUnlock(c, "jobs/lock/shared") }
	case "watch", "fan-out": // from a put until every watcher has its event; one caller
		count, events := 1, make(chan struct{}, watchers)
		if name == "fan-out" {
			count = watchers
		}
		for range count {
			s.watch("jobs/w/", func() { events <- struct{}{} })
		}
		return func(int) {
			s.put("jobs/w/a", bytes(100))
			for range count {
				<-events
			}
		}
	}
	log.Fatalf("there is no job %s", name)
	return nil
}

func together(callers int, work func(caller int)) {
	var group sync.WaitGroup
	for caller := range callers {
		group.Go(func() { work(caller) })
	}
	group.Wait()
}

func main() {
	endpoints, name := strings.Split(os.Args[2], ","), os.Args[3]
	callers, seconds := must(strconv.Atoi(os.Args[4])), must(strconv.ParseFloat(os.Args[5], 64))
	s := map[string]func([]string) store{"rhea": newRhea, "etcd": newEtcd}[os.Args[1]](endpoints)
	if name == "load" {
		together(callers, func(c int) {
			for i := c; i < keys; i += callers {
				s.put(key(i), bytes(100))
			}
		})
		return
	}
	step, times, began := jobOf(s, name, callers), make([][]float64, callers), time.Now()
	together(callers, func(c int) {
		for time.Since(began).Seconds() < seconds {
			start := time.Now()
			step(c)
			times[c] = append(times[c], time.Since(start).Seconds()*1000)
		}
	})
	all := slices.Sorted(slices.Values(slices.Concat(times...)))
	var usage syscall.Rusage
	check(syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	check(json.NewEncoder(os.Stdout).Encode(map[string]float64{
		"steps": float64(len(all)), "perSec": float64(len(all)) / time.Since(began).Seconds(),
		"p50ms": all[len(all)/2], "p99ms": all[len(all)*99/100], "clientCpuUs": float64(usage.Utime.Nano()+usage.Stime.Nano()) / 1000,
	}))
}
