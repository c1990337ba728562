// The Go client behind the commands that holders.py describes.
package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"holdfast"
)

var (
	grants sync.Map
	state  atomic.Value
)

func remember(all []holdfast.KeyValue) error {
	var pairs []string
	for _, each := range all {
		pairs = append(pairs, each.Key+"="+each.Value)
	}
	state.Store(strings.Join(pairs, " "))
	return nil
}

func idle(ctx context.Context, _ *holdfast.Grant) error {
	<-ctx.Done()
	return nil
}

func run(client *holdfast.Client, worker, verb string, args []string) (any, error) {
	switch verb {
	case "lock":
		wait, _ := time.ParseDuration(args[1] + "ms")
		ctx, cancel := context.WithTimeout(context.Background(), wait)
		defer cancel()
		grant, err := client.Lock(ctx, args[0])
		if errors.Is(err, context.DeadlineExceeded) {
			return "busy", nil
		} else if err != nil {
			return nil, err
		}
		grants.Store(worker, grant)
		return grant.Token(), nil
	case "held":
		grant, _ := grants.Load(worker)
		return grant.(*holdfast.Grant).Held(), nil
	case "release":
		grant, _ := grants.LoadAndDelete(worker)
		return "", grant.(*holdfast.Grant).Release()
	case "observe":
		return "", client.Observe(context.Background(), args[0], func(*holdfast.Leader) {})
	case "put":
		grant, _ := grants.Load(worker)
		return grant.(*holdfast.Grant).Keys().Put(context.Background(), args[0], args[1])
	case "publish":
		grant, _ := grants.Load(worker)
		return "", grant.(*holdfast.Grant).Publish(context.Background(), args[0], args[1])
	case "register":
		return "", client.Register(context.Background(), args[0], "up", idle)
	case "follow":
		return "", client.Keys().Observe(context.Background(), args[0], remember)
	case "state":
		return state.Load(), nil
	}
	var memory runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&memory)
	return memory.HeapAlloc, nil
}

func main() {
	client, err := holdfast.Connect(holdfast.Config{})
	if err != nil {
		log.Fatal(err)
	}
	state.Store("")
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		words := strings.Fields(lines.Text())
		go func() {
			if result, err := run(client, words[0], words[1], words[2:]); err != nil {
				fmt.Printf("%s failed %q\n", words[0], err)
			} else {
				fmt.Println(words[0], "ok", result)
			}
		}()
	}
}
