// Many separate Go clients that run for elections. election_crowds.py describes its input and
// output.
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"

	"holdfast"
)

func lead(name string) {
	client, err := holdfast.Connect(holdfast.Config{Logf: func(string, ...any) {}})
	if err != nil {
		log.Fatal(err)
	}
	serve := func(ctx context.Context, g *holdfast.Grant) error {
		fmt.Println("leads", name, g.Token())
		<-ctx.Done()
		fmt.Println("lost", name, g.Token())
		return nil
	}
	log.Fatalf("%s: Lead has returned: %v", name, client.Lead(context.Background(), name, "", serve))
}

func main() {
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		go lead(input.Text())
	}
}
