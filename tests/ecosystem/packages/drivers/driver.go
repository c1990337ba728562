// The Go package behind the commands that driver.py describes.
package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"time"

	"holdfast"
)

var (
	client          *holdfast.Client
	session         *holdfast.Session
	grants, cancels sync.Map
	steps           sync.Map // of the observers that wait for `next`
)

type callKey struct{}

func options(given map[string]string) (all []holdfast.Option) {
	for name, value := range given {
		number, _ := strconv.Atoi(value)
		ms := time.Duration(number) * time.Millisecond
		if option, found := map[string]holdfast.Option{
			"ttl": holdfast.WithTTL(ms), "shared": holdfast.WithShared(),
			"also": holdfast.WithNames(value), "capacity": holdfast.WithCapacity(number),
			"permits": holdfast.WithPermits(number), "reason": holdfast.WithReason(value),
			"min_hold": holdfast.WithMinHold(ms), "max_hold": holdfast.WithMaxHold(ms),
		}[name]; found {
			all = append(all, option)
		}
	}
	return all
}

func lock(ctx context.Context, id, verb string, given map[string]string) (any, error) {
	take := client.Lock
	if verb == "campaign" {
		take = func(ctx context.Context, name string, all ...holdfast.Option) (*holdfast.Grant, error) {
			return client.Campaign(ctx, name, given["value"], all...)
		}
	}
	if ms, err := strconv.Atoi(given["timeout"]); err == nil && ms == 0 {
		take = client.TryLock
	} else if err == nil {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Duration(ms)*time.Millisecond)
		defer cancel()
	}
	g, err := take(context.WithValue(ctx, callKey{}, id), given["name"], options(given)...)
	if err != nil {
		return nil, err
	}
	grants.Store(id, g)
	go func() {
		<-g.Context().Done()
		if _, isReleasing := grants.Load("releasing " + id); !isReleasing {
			fmt.Println(id+"/lost", "ok")
		}
	}()
	return fmt.Sprint(g.Token(), " ", strings.Trim(fmt.Sprint(g.PermitNumbers()), "[]")), nil
}

func describe(ctx context.Context, name string) (any, error) {
	info, err := client.Describe(ctx, name)
	text := fmt.Sprint(info.Waiters)
	for _, h := range info.Holders {
		o := h.Owner
		text += fmt.Sprintf(" %d,%s,%d,%s,%s,%s", h.Token, o.Host, o.PID, o.Program, o.User, h.Reason)
	}
	return text, err
}

func state(leader *holdfast.Leader) string {
	if leader == nil {
		return "vacant"
	}
	return fmt.Sprintf("%d x%x x%x %s %d",
		leader.Token, leader.Value, leader.Value, leader.Owner.Host, leader.Owner.PID)
}

func stepsOf(id string) chan struct{} {
	found, _ := steps.LoadOrStore(id, make(chan struct{}, 1000))
	return found.(chan struct{})
}

func observe(ctx context.Context, id string, given map[string]string) error {
	count := 0
	return client.Observe(ctx, given["name"], func(leader *holdfast.Leader) {
		count++
		fmt.Printf("%s/%d ok %s\n", id, count, state(leader))
		if given["step"] != "" {
			select {
			case <-stepsOf(id):
			case <-ctx.Done():
			}
		}
	})
}

func logf(format string, args ...any) {
	fmt.Println("log ok", fmt.Sprintf(format, args...))
	switch os.Getenv("DRIVER_LOGGER") {
	case "throws":
		panic("the logger is broken")
	case "hangs":
		select {}
	}
}

func run(ctx context.Context, id, verb string, given map[string]string) (result any, err error) {
	found, _ := grants.Load(given["of"])
	g, _ := found.(*holdfast.Grant)
	switch verb {
	case "lock", "campaign":
		return lock(ctx, id, verb, given)
	case "leader":
		leader, err := client.Leader(ctx, given["name"])
		return state(leader), err
	case "observe":
		err = observe(ctx, id, given)
	case "next":
		stepsOf(given["of"]) <- struct{}{}
	case "describe":
		return describe(ctx, given["name"])
	case "context":
		child, cancel := context.WithCancel(g.Context())
		defer cancel()
		_, hasDeadline := child.Deadline()
		return fmt.Sprint(child.Value(callKey{}), " ", hasDeadline, child.Err()), nil
	case "held":
		return g.Held(), nil
	case "release":
		grants.Store("releasing "+given["of"], true)
		return "", g.Release()
	case "cancel":
		cancel, _ := cancels.Load(given["of"])
		cancel.(context.CancelFunc)()
	case "close":
		return "", client.Close()
	case "threads":
		return runtime.NumGoroutine(), nil
	case "session_open":
		session, err = holdfast.Open([]string{given["endpoint"]}, 10*time.Second)
	case "session_acquire":
		ms, _ := strconv.Atoi(given["timeout"])
		ctx, cancel := context.WithTimeout(ctx, time.Duration(ms)*time.Millisecond)
		defer cancel()
		return session.Acquire(ctx, given["name"])
	case "session_holds":
		return session.Holds(given["token"]), nil
	case "session_release":
		err = session.Release(given["name"], given["token"])
	case "session_close":
		err = session.Close()
	}
	return "", err
}

func main() {
	var config holdfast.Config
	if os.Getenv("DRIVER_LOGGER") != "" {
		config.Logf = logf
	}
	var err error
	if client, err = holdfast.Connect(config); err != nil {
		log.Fatal(err)
	}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		words, given := strings.Fields(lines.Text()), map[string]string{}
		for _, word := range words[2:] {
			name, value, _ := strings.Cut(word, "=")
			given[name] = value
		}
		ctx, cancel := context.WithCancel(context.Background())
		cancels.Store(words[0], cancel)
		go func() {
			switch result, err := run(ctx, words[0], words[1], given); {
			case errors.Is(err, holdfast.ErrLocked), errors.Is(err, context.DeadlineExceeded):
				fmt.Println(words[0], "busy")
			case errors.Is(err, context.Canceled):
				fmt.Println(words[0], "cancelled")
			case errors.Is(err, holdfast.ErrLost):
				fmt.Println(words[0], "lost", err)
			case err != nil:
				fmt.Println(words[0], "failed", err)
			default:
				fmt.Println(words[0], "ok", result)
			}
		}()
	}
}
