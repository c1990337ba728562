package holdfast_test

import (
	"context"
	"errors"
	"fmt"
	"log"

	"holdfast"
)

// The cell rejects the checkpoint of a former holder.
func ExampleGrant_Keys() {
	c, err := holdfast.Connect(holdfast.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	ctx := context.Background()
	g, err := c.Lock(ctx, "examples/import")
	if err != nil {
		log.Fatal(err)
	}
	if _, err := g.Keys().Put(ctx, "examples/checkpoint", "row 100"); err != nil {
		log.Fatal(err)
	}
	if err := g.Release(); err != nil {
		log.Fatal(err)
	}
	_, err = g.Keys().Put(ctx, "examples/checkpoint", "row 200")
	fmt.Println("rejected:", errors.Is(err, holdfast.ErrLost))

	checkpoint, err := c.Keys().Get(ctx, "examples/checkpoint")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(checkpoint.Value)
	// Output:
	// rejected: true
	// row 100
}

// A compare-and-set fails if the key has changed since the caller read or wrote it.
func ExampleKeys_Commit() {
	c, err := holdfast.Connect(holdfast.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	ctx := context.Background()
	revision, err := c.Keys().Put(ctx, "examples/colour", "red")
	if err != nil {
		log.Fatal(err)
	}
	for _, colour := range []string{"green", "blue"} {
		switch _, err := c.Keys().Commit(ctx, holdfast.Txn{
			If:  map[string]uint64{"examples/colour": revision},
			Put: map[string]string{"examples/colour": colour},
		}); {
		case errors.Is(err, holdfast.ErrConflict):
			fmt.Println("too late for", colour)
		case err != nil:
			log.Fatal(err)
		default:
			fmt.Println("changed to", colour)
		}
	}
	// Output:
	// changed to green
	// too late for blue
}

// A service would work until the function's context is cancelled. This one returns at once.
func ExampleClient_Register() {
	c, err := holdfast.Connect(holdfast.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	err = c.Register(context.Background(), "examples/workers/app1", "app1:80",
		func(ctx context.Context, g *holdfast.Grant) error {
			workers, err := c.Keys().List(ctx, "examples/workers/")
			for _, worker := range workers {
				fmt.Println(worker.Key, "is at", worker.Value)
			}
			return err
		})
	if err != nil {
		log.Fatal(err)
	}
	// Output: examples/workers/app1 is at app1:80
}

// Observe reports the current keys first. A published key disappears with its grant.
func ExampleKeys_Observe() {
	c, err := holdfast.Connect(holdfast.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	g, err := c.Lock(ctx, "examples/shard1")
	if err != nil {
		log.Fatal(err)
	}
	if err := g.Publish(ctx, "examples/owners/shard1", "app1:80"); err != nil {
		log.Fatal(err)
	}
	err = c.Keys().Observe(ctx, "examples/owners/", func(owners []holdfast.KeyValue) error {
		fmt.Println("shards with an owner:", len(owners))
		if len(owners) == 0 {
			stop()
			return nil
		}
		return g.Release()
	})
	if !errors.Is(err, context.Canceled) {
		log.Fatal(err)
	}
	// Output:
	// shards with an owner: 1
	// shards with an owner: 0
}
