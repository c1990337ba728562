// The modes that tests/bench/go_keys.go has for Holdfast, which tests/bench/keys.py describes.
package main

import (
	"fmt"
	"strconv"
	"sync"
	"time"

	"go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

const pauseBetweenPuts = 10 * time.Millisecond

// measurePuts repeats each step in its own goroutine, and prints the times that the steps return.
func measurePuts(o map[string]interface{}, steps ...func(value string) time.Duration) {
	var all lats
	var running sync.WaitGroup
	from := time.Now().Add(*warm)
	for _, step := range steps {
		running.Add(1)
		go func(step func(string) time.Duration) {
			defer running.Done()
			var own []int64
			for i := 0; time.Since(from) < *dur; i++ {
				isMeasured := time.Now().After(from)
				if took := step(strconv.Itoa(i)); isMeasured {
					own = append(own, int64(took))
				}
			}
			all.merge(own)
		}(step)
	}
	running.Wait()
	all.sort()
	o["puts_s"] = float64(len(all.v)) / dur.Seconds()
	o["p50_ms"], o["p99_ms"] = all.q(.5)/1000, all.q(.99)/1000
	out(o)
}

func guardedPuts(o map[string]interface{}, clients []*clientv3.Client) {
	var steps []func(string) time.Duration
	for worker, session := range sessions(clients, *workers) {
		client, name := session.Client(), fmt.Sprintf("l/%s/%d", uniq, worker)
		mutex := concurrency.NewMutex(session, name)
		must(mutex.Lock(ctx))
		steps = append(steps, func(value string) time.Duration {
			began := time.Now()
			done, err := client.Txn(ctx).If(mutex.IsOwner()).Then(clientv3.OpPut(name, value)).Commit()
			must(err)
			if !done.Succeeded {
				must(fmt.Errorf("lock %s was lost", name))
			}
			return time.Since(began)
		})
	}
	measurePuts(o, steps...)
}

func observedPuts(o map[string]interface{}, writer, watcher *clientv3.Client) {
	prefix, observed := "l/"+uniq+"/", make(chan time.Time, 1)
	go func() {
		for events := range watcher.Watch(ctx, prefix, clientv3.WithPrefix(), clientv3.WithCreatedNotify()) {
			must(events.Err())
			observed <- time.Now()
		}
	}()
	<-observed
	measurePuts(o, func(value string) time.Duration {
		time.Sleep(pauseBetweenPuts)
		began := time.Now()
		_, err := writer.Put(ctx, prefix+"key", value)
		must(err)
		return (<-observed).Sub(began)
	})
}
