// The Go client's keys behind the commands that keys_driver.py describes.
package main

import (
	"bufio"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"holdfast"
)

var (
	client                   *holdfast.Client
	grants, cancels, inboxes sync.Map // by the command's ID
)

type command struct {
	id, verb string
	given    map[string]string
	events   int
}

func say(id, kind, text string) {
	fmt.Println(id, kind, strings.ReplaceAll(text, "\n", " "))
}

func (c *command) emit(text string) {
	c.events++
	say(fmt.Sprint(c.id, "/", c.events), "ok", text)
}

func inbox(id string) chan string {
	found, _ := inboxes.LoadOrStore(id, make(chan string, 1000))
	return found.(chan string)
}

func decode(word string) string {
	bytes, err := hex.DecodeString(strings.TrimPrefix(word, "x"))
	if err != nil {
		log.Fatal(err)
	}
	return string(bytes)
}

func (c *command) each(name string, visit func(key, rest string)) {
	for _, item := range strings.FieldsFunc(c.given[name], func(r rune) bool { return r == ',' }) {
		key, rest, _ := strings.Cut(item, ":")
		visit(decode(key), rest)
	}
}

func (c *command) txn() holdfast.Txn {
	t := holdfast.Txn{If: map[string]uint64{}, Put: map[string]string{},
		Publish: map[string]string{}}
	c.each("if", func(key, revision string) { t.If[key], _ = strconv.ParseUint(revision, 10, 64) })
	c.each("put", func(key, value string) { t.Put[key] = decode(value) })
	c.each("publish", func(key, value string) { t.Publish[key] = decode(value) })
	c.each("delete", func(key, _ string) { t.Delete = append(t.Delete, key) })
	return t
}

func (c *command) options() []holdfast.Option {
	ms, _ := strconv.Atoi(c.given["ttl"])
	all := []holdfast.Option{holdfast.WithTTL(time.Duration(ms) * time.Millisecond)}
	if also := c.given["also"]; also != "" {
		all = append(all, holdfast.WithNames(decode(also)))
	}
	if c.given["shared"] != "" {
		all = append(all, holdfast.WithShared())
	}
	if capacity, err := strconv.Atoi(c.given["capacity"]); err == nil {
		all = append(all, holdfast.WithCapacity(capacity))
	}
	return all
}

func state(all ...holdfast.KeyValue) string {
	var text strings.Builder
	for _, each := range all {
		fmt.Fprintf(&text, "x%x:x%x:%d ", each.Key, each.Value, each.Revision)
	}
	return text.String()
}

func (c *command) lock(ctx context.Context, name string) (any, error) {
	g, err := client.Lock(ctx, name, c.options()...)
	if err != nil {
		return nil, err
	}
	grants.Store(c.id, g)
	return g.Token(), nil
}

func (c *command) observe(ctx context.Context, keys *holdfast.Keys, prefix string) error {
	return keys.Observe(ctx, prefix, func(all []holdfast.KeyValue) error {
		c.emit(state(all...))
		if c.given["step"] != "" {
			select {
			case <-inbox(c.id):
			case <-ctx.Done():
			}
		}
		return nil
	})
}

func (c *command) work(ctx context.Context, g *holdfast.Grant) error {
	grants.Store(c.id, g)
	c.emit(fmt.Sprint("working ", g.Token()))
	var message string
	select {
	case message = <-inbox(c.id):
	case <-ctx.Done():
		c.emit("told")
		message = <-inbox(c.id)
	}
	if message == "fail" {
		return errors.New("planted failure")
	}
	return nil
}

func (c *command) run(ctx context.Context) (any, error) {
	key, value, keys := decode(c.given["key"]), decode(c.given["value"]), client.Keys()
	found, _ := grants.Load(c.given["of"])
	g, _ := found.(*holdfast.Grant)
	if g != nil {
		keys = g.Keys()
	}
	switch c.verb {
	case "get", "text":
		found, err := keys.Get(ctx, key)
		if found == nil {
			return "", err
		} else if c.verb == "text" {
			return fmt.Sprintf("x%x", found.Value), err
		}
		return state(*found), err
	case "list":
		all, err := keys.List(ctx, key)
		return state(all...), err
	case "observe":
		return "", c.observe(ctx, keys, key)
	case "put":
		return keys.Put(ctx, key, value)
	case "delete":
		return "", keys.Delete(ctx, key)
	case "commit":
		revisions, err := keys.Commit(ctx, c.txn())
		text := ""
		for key, revision := range revisions {
			text += fmt.Sprintf("x%x:%d ", key, revision)
		}
		return text, err
	case "publish":
		return "", g.Publish(ctx, key, value)
	case "register":
		return "", client.Register(ctx, key, value, c.work, c.options()...)
	case "lock":
		return c.lock(ctx, key)
	case "held":
		return g.Held(), nil
	case "release":
		return "", g.Release()
	case "send":
		inbox(c.given["of"]) <- c.given["message"]
	case "cancel":
		cancel, _ := cancels.Load(c.given["of"])
		cancel.(context.CancelFunc)()
	case "close":
		return "", client.Close()
	case "ready":
	default:
		return nil, errors.New("unknown verb")
	}
	return "", nil
}

func kindOf(err error) string {
	var rejection *holdfast.Error
	switch {
	case errors.Is(err, holdfast.ErrConflict):
		return "conflict"
	case errors.Is(err, holdfast.ErrLost):
		return "lost"
	case errors.Is(err, holdfast.ErrUnavailable):
		return "unavailable"
	case errors.Is(err, holdfast.ErrClosed):
		return "closed"
	case errors.Is(err, context.Canceled):
		return "cancelled"
	case errors.As(err, &rejection):
		return rejection.Code
	}
	return "failed"
}

func main() {
	logf := func(format string, args ...any) { say("log", "ok", fmt.Sprintf(format, args...)) }
	var err error
	if client, err = holdfast.Connect(holdfast.Config{Logf: logf}); err != nil {
		log.Fatal(err)
	}
	lines := bufio.NewScanner(os.Stdin)
	for lines.Buffer(nil, 64<<20); lines.Scan(); {
		words := strings.Fields(lines.Text())
		c := &command{id: words[0], verb: words[1], given: map[string]string{}}
		for _, word := range words[2:] {
			name, value, _ := strings.Cut(word, "=")
			c.given[name] = value
		}
		ctx, cancel := context.WithCancel(context.Background())
		cancels.Store(c.id, cancel)
		go func() {
			if result, err := c.run(ctx); err != nil {
				say(c.id, kindOf(err), err.Error())
			} else {
				say(c.id, "ok", fmt.Sprint(result))
			}
		}()
	}
}
