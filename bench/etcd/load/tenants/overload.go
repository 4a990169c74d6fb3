package main

import (
	"log"
	"slices"
	"time"
)

const (
	// With fewer objects, most updates of an overloaded tenant would lose their compare and write nothing.
	minTotalObjects = 6000
	// Recovery needs this many consecutive seconds of normal latency.
	stableSeconds = 3
)

// findPeak raises the concurrency until it gains less than a tenth, and repeats the best step on the now warmer servers.
func findPeak(tenants []*tenant) (peak float64, steps map[int]float64) {
	closedLoop(tenants, 128, *warmup)
	best := 32
	steps = map[int]float64{}
	for outstanding := best; outstanding <= 2048; outstanding *= 4 {
		previous := steps[best]
		steps[outstanding] = closedLoop(tenants, outstanding, *duration/3)
		if steps[outstanding] > previous {
			best = outstanding
		}
		if outstanding >= 512 && steps[outstanding] < 1.1*previous {
			break
		}
	}
	steps[best] = max(steps[best], closedLoop(tenants, best, *duration/3))
	return steps[best], steps
}

// recovery finds the first second from which all pairs are served and latency is normal, or nil.
func recovery(baseline, after samples, begin time.Time, length time.Duration) (seconds *int, p90s []float64) {
	limitMs := max(2*baseline.quantileMs(0.9), baseline.quantileMs(0.99))
	first := 0
	for second := range int(length.Seconds()) {
		started := after.startedIn(begin.Add(time.Duration(second)*time.Second), time.Second)
		p90s = append(p90s, started.with(served).quantileMs(0.9))
		if len(started.with(refused|failed)) > 0 {
			first = second + 1
		}
	}
	for ; first+stableSeconds <= len(p90s); first++ {
		if slices.Max(p90s[first:first+stableSeconds]) <= limitMs {
			return &first, p90s
		}
	}
	return nil, p90s
}

// overload offers half the peak, twice the peak, and half again.
func overload(tenants []*tenant) report {
	for _, t := range tenants {
		t.fillAndWatch(max(objectsPerTenant, minTotalObjects/len(tenants)))
	}
	var leases leaseStats
	for _, t := range tenants {
		t.keepLease(&leases)
	}
	peak, steps := findPeak(tenants)
	if peak == 0 {
		log.Fatal("no pair was served")
	}
	missingEvents(tenants) // waits for the backlog of events, which would inflate the baseline
	baseline := openLoop(tenants, peak/2, time.Now().Add(*duration/3))()

	cpu, ownCPU, begin := cpuSeconds(*pids), cpuSeconds("self"), time.Now()
	end, recoveryTime := begin.Add(*duration), max(*duration*2/3, leaseTTLSeconds*time.Second)
	waitForOverload := openLoop(tenants, 2*peak, end)
	time.Sleep(time.Until(end))
	waitForRecovery := openLoop(tenants, peak/2, end.Add(recoveryTime))
	cpu, ownCPU = cpuSeconds(*pids)-cpu, cpuSeconds("self")-ownCPU
	mib := memoryMiB(*pids)
	during, after := waitForOverload(), waitForRecovery()

	all := slices.Concat(during, after)
	normal, answered, refusals := baseline.with(served), during.with(served), all.with(refused)
	offered := perSecond(len(during.startedIn(begin, *duration)))
	goodput := perSecond(len(answered.filter(func(s sample) bool { return s.start.Add(s.latency).Before(end) })))
	recoverySeconds, p90s := recovery(normal, after, end, recoveryTime)
	leases.Lock()
	longestGap := leases.longestGap
	leases.Unlock()
	return report{
		"peakPerSec": peak, "peakByOutstanding": steps, "offeredPerSec": offered, "offeredRatio": offered / peak,
		"servedPerSec": goodput, "servedRatio": goodput / peak, "conflicts": len(during.with(conflicted)),
		"p50ms": answered.quantileMs(0.5), "p99ms": answered.quantileMs(0.99),
		"refusals": len(refusals), "refusalP99ms": refusals.quantileMs(0.99), "refusalMaxMs": refusals.quantileMs(1),
		"failures": len(all.with(failed)), "errors": all.errors(),
		"eventsMissing": missingEvents(tenants), "leasesLost": leases.lost.Load(), "renewalGapMaxMs": longestGap.Milliseconds(),
		"baselineP90ms": normal.quantileMs(0.9), "baselineP99ms": normal.quantileMs(0.99), "baselineErrors": len(baseline) - len(normal),
		"recoverySeconds": recoverySeconds, "recoveryP90ms": p90s,
		"cores": cpu / duration.Seconds(), "loaderCores": ownCPU / duration.Seconds(), "mib": mib,
	}
}
