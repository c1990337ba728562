// The Go program of suspend_test.py, which adds this file to a copy of the package.

package holdfast

import (
	"context"
	"sync/atomic"
	"testing"
	"time"
)

func TestReadsSucceedBeforeAndAfterASuspend(t *testing.T) {
	var slept atomic.Int64
	now = func() time.Duration { return readClock() + time.Duration(slept.Load()) }
	c, err := Connect(Config{})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	read := func(name string) {
		if _, err := c.Describe(context.Background(), name); err != nil {
			t.Fatal(err)
		}
	}
	read("before")
	time.Sleep(2 * time.Second)
	slept.Store(int64(30 * time.Second))
	read("after")
}
