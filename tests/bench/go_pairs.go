// Acquire+release pairs by the Go package: go_pairs ENDPOINT WORKERS SECONDS
// The workers share one client, and each has its own lock. Prints pairs a second, and
// the allocations of a pair.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"runtime"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"holdfast"
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func main() {
	if len(os.Args) != 4 {
		log.Fatal("usage: go_pairs ENDPOINT WORKERS SECONDS")
	}
	client := must(holdfast.Connect(holdfast.Config{Endpoints: os.Args[1:2]}))
	defer client.Close()
	duration := must(time.ParseDuration(os.Args[3] + "s"))
	warm := time.Now().Add(time.Second)
	var pairs, all atomic.Int64
	var workers sync.WaitGroup
	for i := must(strconv.Atoi(os.Args[2])); i > 0; i-- {
		workers.Add(1)
		go func(name string) {
			defer workers.Done()
			for since := time.Since(warm); since < duration; since = time.Since(warm) {
				if all.Add(1); since >= 0 {
					pairs.Add(1)
				}
				if err := must(client.Lock(context.Background(), name)).Release(); err != nil {
					log.Fatal(err)
				}
			}
		}(fmt.Sprintf("bench/%d/%d", os.Getpid(), i))
	}
	workers.Wait()
	var memory runtime.MemStats
	runtime.ReadMemStats(&memory)
	fmt.Println(float64(pairs.Load())/duration.Seconds(), memory.Mallocs/uint64(all.Load()))
}
