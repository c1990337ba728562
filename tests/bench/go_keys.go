// The benchmark's Go client for keys. keys.py describes its arguments and its output.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"runtime"
	"sort"
	"strconv"
	"sync"
	"time"

	"holdfast"
)

const pauseBetweenPuts = 10 * time.Millisecond

var (
	ctx    = context.Background()
	prefix = fmt.Sprintf("bench/%d/", os.Getpid())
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

func connect() *holdfast.Client { return must(holdfast.Connect(holdfast.Config{})) }

// measure repeats each step in its own goroutine, and prints the times that the steps return.
func measure(steps []func(value string) time.Duration, warmUp, duration time.Duration) {
	var mutex sync.Mutex
	var all []time.Duration
	var running sync.WaitGroup
	from := time.Now().Add(warmUp)
	for _, step := range steps {
		running.Add(1)
		go func(step func(string) time.Duration) {
			defer running.Done()
			var own []time.Duration
			for i := 0; time.Since(from) < duration; i++ {
				isMeasured := time.Now().After(from)
				if took := step(strconv.Itoa(i)); isMeasured {
					own = append(own, took)
				}
			}
			mutex.Lock()
			defer mutex.Unlock()
			all = append(all, own...)
		}(step)
	}
	running.Wait()
	if len(all) == 0 {
		log.Fatal("no put was completed")
	}
	sort.Slice(all, func(a, b int) bool { return all[a] < all[b] })
	check(json.NewEncoder(os.Stdout).Encode(map[string]float64{
		"puts_s": float64(len(all)) / duration.Seconds(),
		"p50_ms": all[len(all)/2].Seconds() * 1000,
		"p99_ms": all[len(all)*99/100].Seconds() * 1000,
	}))
}

func guardedPut(client *holdfast.Client, name string) func(string) time.Duration {
	keys := must(client.Lock(ctx, name)).Keys()
	return func(value string) time.Duration {
		began := time.Now()
		must(keys.Put(ctx, name, value))
		return time.Since(began)
	}
}

func observedPut(writer *holdfast.Client) func(string) time.Duration {
	observed := make(chan time.Time, 1)
	go func() {
		log.Fatal(connect().Keys().Observe(ctx, prefix, func([]holdfast.KeyValue) error {
			observed <- time.Now()
			return nil
		}))
	}()
	<-observed
	return func(value string) time.Duration {
		time.Sleep(pauseBetweenPuts)
		began := time.Now()
		must(writer.Keys().Put(ctx, prefix+"key", value))
		return (<-observed).Sub(began)
	}
}

func printState(keys []holdfast.KeyValue) error {
	var newest uint64
	for i := range keys {
		if keys[i].Revision > newest {
			newest = keys[i].Revision
		}
	}
	var memory runtime.MemStats
	if keys[0].Value == "heap" {
		runtime.GC()
		runtime.ReadMemStats(&memory)
	}
	_, err := fmt.Println(len(keys), newest, memory.HeapAlloc)
	return err
}

func main() {
	client, mode := connect(), os.Args[1]
	defer client.Close()
	if mode == "observe" {
		log.Fatal(client.Keys().Observe(ctx, os.Args[2], printState))
	}
	steps := make([]func(string) time.Duration, must(strconv.Atoi(os.Args[2])))
	for worker := range steps {
		if mode == "guarded" {
			steps[worker] = guardedPut(client, prefix+strconv.Itoa(worker))
		} else {
			steps[worker] = observedPut(client)
		}
	}
	measure(steps, must(time.ParseDuration(os.Args[3]+"s")), must(time.ParseDuration(os.Args[4]+"s")))
}
