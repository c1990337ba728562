// Tries settings, as probes.py describes.
package main

import (
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"holdfast"
)

func try(args []string) (string, error) {
	config := holdfast.Config{CACert: args[3], Cert: args[4], Key: args[5]}
	if args[2] != "" {
		config.Endpoints = []string{args[2]}
	}
	client, err := holdfast.Connect(config)
	if err != nil {
		return "refused", err
	}
	defer client.Close()
	patience, _ := time.ParseDuration(args[1] + "ms")
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	if _, err = client.Lock(ctx, args[0]); err != nil {
		return "failed", err
	}
	return "ok", nil
}

func main() {
	for args := os.Args[1:]; len(args) > 0; args = args[6:] {
		outcome, err := try(args)
		fmt.Println(outcome, strings.ReplaceAll(fmt.Sprintf("%+v", err), "\n", " "))
	}
}
