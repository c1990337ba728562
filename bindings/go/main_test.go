package holdfast_test

import (
	"flag"
	"log"
	"os"
	"testing"
)

// TestMain runs the examples only if they are selected, as with -run Example. They take locks in a
// real cell, which a user's `go test all` must not do.
func TestMain(m *testing.M) {
	flag.Parse()
	if selection := flag.Lookup("test.run").Value; selection.String() == "" {
		if err := selection.Set("^Test"); err != nil {
			log.Fatal(err)
		}
	}
	os.Exit(m.Run())
}
