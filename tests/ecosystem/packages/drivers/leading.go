// One call of Lead. leaders.py describes the commands and the events.
package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"syscall"
	"time"

	"holdfast"
)

const brief = 200 * time.Millisecond

var (
	client   *holdfast.Client
	commands = make(chan string, 16)
)

func work(ctx context.Context, g *holdfast.Grant) error {
	fmt.Println("working", g.Token())
	var command string
	select {
	case command = <-commands:
	case <-ctx.Done():
		fmt.Println("told")
		command = <-commands
	}
	switch command {
	case "fail":
		return errors.New("planted failure")
	case "forge":
		return errors.New("a\nFORGED\r\x1b[2J")
	case "panic":
		panic("planted panic")
	case "cancel":
		return fmt.Errorf("wrapped: %w", context.Canceled)
	case "resign":
		return g.Release()
	}
	if err := lastCall(command); err != nil {
		return fmt.Errorf("wrapped: %w", err)
	}
	return nil
}

func lastCall(command string) (err error) {
	ctx, held, ttl := context.Background(), os.Args[1]+"/held", holdfast.WithTTL(10*time.Minute)
	if command == "wait" {
		_, _ = client.TryLock(ctx, held, ttl) // opens the session, which could take too long
	}
	limited, cancel := context.WithTimeout(ctx, brief)
	defer cancel()
	switch command {
	case "close-inside":
		err = client.Close()
	case "put":
		_, err = client.Keys().Put(ctx, os.Args[1], "")
	case "stall":
		_, err = client.Keys().Get(limited, os.Args[1])
	case "wait":
		_, err = client.Lock(limited, held, ttl)
	case "expire":
		<-limited.Done()
		err = limited.Err()
	}
	return err
}

func outcome(ctx context.Context, ttl time.Duration) (result string) {
	defer log.Print("lead is over")
	defer func() {
		if recover() == "planted panic" {
			result = "panicked"
		}
	}()
	err := client.Lead(ctx, os.Args[1], os.Args[2], work, holdfast.WithTTL(ttl))
	var refusal *holdfast.Error
	switch {
	case err == nil:
		return "returned"
	case errors.Is(err, holdfast.ErrClosed):
		return "closed"
	case errors.As(err, &refusal):
		return refusal.Code
	}
	return "failed " + err.Error()
}

// logSlowly shows whether Lead waits for its last warning, which an exit would otherwise lose.
func logSlowly(format string, args ...any) {
	time.Sleep(20 * time.Millisecond)
	log.Printf(format, args...)
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	ttl, err := time.ParseDuration(os.Args[3] + "s")
	if err != nil {
		log.Fatal(err)
	}
	client, err = holdfast.Connect(holdfast.Config{Logf: logSlowly})
	if err != nil {
		log.Fatal(err)
	}
	go func() {
		<-ctx.Done()
		log.Print("got SIGTERM")
	}()
	fmt.Println("ready")
	go func() { fmt.Println(outcome(ctx, ttl)) }()
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		if lines.Text() == "close" {
			go client.Close()
		} else {
			commands <- lines.Text()
		}
	}
}
