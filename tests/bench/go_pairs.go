// The benchmark's Go client. languages.py describes its arguments and its output.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"runtime"
	"sort"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"holdfast"
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func lockName(worker int) string {
	return fmt.Sprintf("bench/%d/%d", os.Getpid(), worker)
}

func cpuTime() time.Duration {
	var usage syscall.Rusage
	check(syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

func allocations() uint64 {
	var memory runtime.MemStats
	runtime.ReadMemStats(&memory)
	return memory.Mallocs
}

func step(client *holdfast.Client) {
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		grant := must(client.Lock(context.Background(), lockName(0)))
		fmt.Println("acquired")
		check(grant.Release())
		fmt.Println("released")
	}
}

func load(client *holdfast.Client, workers int, warmUp, duration time.Duration) {
	var measuring, stopping atomic.Bool
	var running sync.WaitGroup
	latencies := make([][]time.Duration, workers) // of each worker's acquires
	for worker := range latencies {
		running.Add(1)
		go func(name string, own *[]time.Duration) {
			defer running.Done()
			for !stopping.Load() {
				began := time.Now()
				grant := must(client.Lock(context.Background(), name))
				took := time.Since(began)
				check(grant.Release())
				if measuring.Load() {
					*own = append(*own, took)
				}
			}
		}(lockName(worker), &latencies[worker])
	}
	time.Sleep(warmUp)
	allocated, cpu, began := allocations(), cpuTime(), time.Now()
	measuring.Store(true)
	time.Sleep(duration)
	measuring.Store(false)
	elapsed := time.Since(began)
	cpu, allocated = cpuTime()-cpu, allocations()-allocated
	stopping.Store(true)
	running.Wait()

	var all []time.Duration
	for _, own := range latencies {
		all = append(all, own...)
	}
	if len(all) == 0 {
		log.Fatal("no pair was completed")
	}
	sort.Slice(all, func(a, b int) bool { return all[a] < all[b] })
	pairs := float64(len(all))
	check(json.NewEncoder(os.Stdout).Encode(map[string]float64{
		"pairs_s":     pairs / elapsed.Seconds(),
		"cpu_us":      float64(cpu.Microseconds()) / pairs,
		"p50_ms":      all[len(all)/2].Seconds() * 1000,
		"p99_ms":      all[len(all)*99/100].Seconds() * 1000,
		"allocations": float64(allocated) / pairs,
	}))
}

func main() {
	client := must(holdfast.Connect(holdfast.Config{}))
	if len(os.Args) == 1 {
		step(client)
		return
	}
	defer client.Close()
	load(client, must(strconv.Atoi(os.Args[1])), must(time.ParseDuration(os.Args[2]+"s")),
		must(time.ParseDuration(os.Args[3]+"s")))
}
