package holdfast_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"holdfast"
)

// The examples need a running cell, whose endpoints they take from HOLDFAST_ENDPOINTS.
func Example() {
	c, err := holdfast.Connect(holdfast.Config{}) // create one client, and share it
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	g, err := c.Lock(context.Background(), "examples/ledger")
	if err != nil {
		log.Fatal(err)
	}
	// Work under g.Context(), and send g.Token() with every write.
	fmt.Println("held:", g.Held())
	if err := g.Release(); err != nil {
		log.Fatal(err) // holdfast.ErrLost, if the lock was lost meanwhile
	}
	fmt.Println("held:", g.Held())
	// Output:
	// held: true
	// held: false
}

// The context limits only the wait. The lock stays held after the context is cancelled.
func ExampleClient_Lock() {
	c, err := holdfast.Connect(holdfast.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	g, err := c.Lock(ctx, "examples/report", holdfast.WithTTL(30*time.Second))
	cancel()
	if err != nil {
		log.Fatal(err)
	}
	defer g.Release()
	fmt.Println("held:", g.Held())
	// Output: held: true
}

// Two calls exclude each other even if they share a client.
func ExampleClient_TryLock() {
	c, err := holdfast.Connect(holdfast.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close() // releases the lock

	for _, worker := range []string{"first", "second"} {
		switch _, err := c.TryLock(context.Background(), "examples/backup"); {
		case errors.Is(err, holdfast.ErrLocked):
			fmt.Println(worker, "skips the backup")
		case err != nil:
			log.Fatal(err)
		default:
			fmt.Println(worker, "runs the backup")
		}
	}
	// Output:
	// first runs the backup
	// second skips the backup
}

func ExampleClient_Describe() {
	c, err := holdfast.Connect(holdfast.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	ctx := context.Background()
	g, err := c.Lock(ctx, "examples/schema", holdfast.WithReason("migration 42"))
	if err != nil {
		log.Fatal(err)
	}
	defer g.Release()

	info, err := c.Describe(ctx, "examples/schema")
	if err != nil {
		log.Fatal(err)
	}
	for _, holder := range info.Holders {
		fmt.Println("held for", holder.Reason)
	}
	// Output: held for migration 42
}

// A service would work until the function's context is cancelled. This one resigns at once.
func ExampleClient_Lead() {
	c, err := holdfast.Connect(holdfast.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	err = c.Lead(context.Background(), "examples/scheduler", "app1:80",
		func(ctx context.Context, g *holdfast.Grant) error {
			fmt.Println("leading:", g.Held())
			return nil
		})
	if err != nil {
		log.Fatal(err)
	}
	// Output: leading: true
}

// Observe reports the current leader first, and then each change until its context is cancelled.
func ExampleClient_Observe() {
	c, err := holdfast.Connect(holdfast.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	term, err := c.Campaign(ctx, "examples/primary", "db1:5432")
	if err != nil {
		log.Fatal(err)
	}
	err = c.Observe(ctx, "examples/primary", func(leader *holdfast.Leader) {
		if leader == nil {
			fmt.Println("there is no leader")
			stop()
			return
		}
		fmt.Println("the leader is", leader.Value)
		if err := term.Release(); err != nil { // resign
			log.Fatal(err)
		}
	})
	if !errors.Is(err, context.Canceled) {
		log.Fatal(err)
	}
	// Output:
	// the leader is db1:5432
	// there is no leader
}

// A capacity turns the name into a semaphore.
func ExampleWithCapacity() {
	c, err := holdfast.Connect(holdfast.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close() // releases the permits

	for i := 0; i < 3; i++ {
		switch g, err := c.TryLock(context.Background(), "examples/gpus", holdfast.WithCapacity(2)); {
		case errors.Is(err, holdfast.ErrLocked):
			fmt.Println("no GPU is free")
		case err != nil:
			log.Fatal(err)
		default:
			fmt.Println("using GPU", g.PermitNumbers()[0])
		}
	}
	// Output:
	// using GPU 0
	// using GPU 1
	// no GPU is free
}
