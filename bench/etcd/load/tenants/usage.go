package main

import (
	"log"
	"os"
	"strconv"
	"strings"
)

// sumProc adds up, for all processes, the fields at the given positions after a marker in a file of /proc.
func sumProc(pids, file, marker string, positions ...int) (sum float64) {
	for pid := range strings.SplitSeq(pids, ",") {
		text, err := os.ReadFile("/proc/" + pid + "/" + file)
		at := strings.LastIndex(string(text), marker)
		if err != nil || at < 0 {
			log.Fatalf("process %q is gone", pid)
		}
		fields := strings.Fields(string(text[at+len(marker):]))
		for _, position := range positions {
			number, err := strconv.ParseFloat(fields[position], 64)
			must(err)
			sum += number
		}
	}
	return
}

// cpuSeconds is user and system time.
func cpuSeconds(pids string) float64 { return sumProc(pids, "stat", ")", 11, 12) / 100 }

// memoryMiB is the proportional set size, in which shared pages count once.
func memoryMiB(pids string) float64 { return sumProc(pids, "smaps_rollup", "\nPss:", 0) / 1024 }
