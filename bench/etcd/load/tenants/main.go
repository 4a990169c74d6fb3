// Loads many etcd tenants at once, each like a small Kubernetes control plane, and prints the result as JSON.
// Each argument is one tenant: ENDPOINT[,ENDPOINT...][/KEYSPACE], on 127.0.0.1.
package main

import (
	"bufio"
	"encoding/json"
	"flag"
	"log"
	"os"
	"time"
)

var (
	mode     = flag.String("mode", "steady", "steady, overload or flood")
	duration = flag.Duration("for", 15*time.Second, "measured time")
	warmup   = flag.Duration("warmup", 15*time.Second, "time before it")
	rate     = flag.Float64("rate", 5, "read-then-update pairs per second and tenant, in steady mode")
	burst    = flag.Bool("burst", false, "in steady mode, the first tenant floods")
	pids     = flag.String("pids", "", "server processes, comma-separated")
	caFile   = flag.String("ca", "", "the servers' CA; enables TLS")
	certFile = flag.String("cert", "", "client certificate")
	keyFile  = flag.String("key", "", "its private key")
)

type report map[string]any

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func steady(tenants []*tenant) report {
	for _, t := range tenants {
		t.fillAndWatch(objectsPerTenant)
	}
	var writers flood
	quiet := tenants
	if *burst {
		quiet = tenants[1:]
		writers.start(tenants[0])
	}
	begin := time.Now().Add(*warmup)
	wait := openLoop(quiet, *rate*float64(len(quiet)), begin.Add(*duration))
	time.Sleep(time.Until(begin))
	cpu, puts := cpuSeconds(*pids), writers.puts.Load()
	time.Sleep(*duration)
	cpu, puts = cpuSeconds(*pids)-cpu, writers.puts.Load()-puts
	mib := memoryMiB(*pids)
	writers.stop()
	all := wait()
	measured := all.startedIn(begin, *duration).with(updated)
	return report{
		"updatesPerSec": perSecond(len(measured)), "p50ms": measured.quantileMs(0.5), "p99ms": measured.quantileMs(0.99),
		"burstPerSec": perSecond(int(puts)), "cores": cpu / duration.Seconds(), "mib": mib,
		"failures":      len(all.with(conflicted|refused|failed)) + int(writers.failures.Load()),
		"eventsMissing": missingEvents(tenants), "errors": all.errors(),
	}
}

func perSecond(count int) float64 { return float64(count) / duration.Seconds() }

func main() {
	flag.Parse()
	var tenants []*tenant
	for _, address := range flag.Args() {
		tenants = append(tenants, connect(address))
	}
	if len(tenants) == 0 {
		log.Fatal("no tenant given")
	}
	out := json.NewEncoder(os.Stdout)
	switch *mode {
	case "steady":
		must(out.Encode(steady(tenants)))
	case "overload":
		must(out.Encode(overload(tenants)))
	case "flood": // answers each line of input with its totals, and ends with the input
		var writers flood
		writers.start(tenants[0])
		for in := bufio.NewScanner(os.Stdin); in.Scan(); {
			must(out.Encode(report{"puts": writers.puts.Load(), "failures": writers.failures.Load()}))
		}
	default:
		log.Fatalf("unknown mode %s", *mode)
	}
}
