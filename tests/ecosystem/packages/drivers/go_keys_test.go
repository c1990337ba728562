// The Go client's keys: contexts, callbacks, invalid arguments and concurrent use. go_test.py runs
// these tests under the race detector, with the helpers of go_client_test.go and
// go_proxy_test.go.
package holdfast_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"holdfast"
)

var errEnough = errors.New("the test has seen enough")

func errorOf[T any](_ T, err error) error { return err }

func together(count int, work func(i int)) {
	var running sync.WaitGroup
	for i := 0; i < count; i++ {
		running.Add(1)
		go func(i int) {
			defer running.Done()
			work(i)
		}(i)
	}
	running.Wait()
}

func putsOf(prefix string, count int, value string) holdfast.Txn {
	t := holdfast.Txn{Put: map[string]string{}}
	for i := 0; i < count; i++ {
		t.Put[fmt.Sprintf("%s%03d", prefix, i)] = value
	}
	return t
}

func TestKeysRejectInvalidArgumentsWithoutARequest(t *testing.T) {
	ctx := begin(t)
	c := connect(t, proxy(t, func(_ http.ResponseWriter, r *http.Request) { t.Error("sent", r.URL) }))
	k, idle := c.Keys(), func(context.Context, *holdfast.Grant) error { return nil }
	failures := []error{k.Observe(ctx, "a", nil), c.Register(ctx, "a", "", nil)}
	for _, name := range []string{"a\xff", strings.Repeat("a", 513)} {
		failures = append(failures, errorOf(k.Get(ctx, name)), errorOf(k.List(ctx, name)),
			k.Observe(ctx, name, func([]holdfast.KeyValue) error { return nil }),
			errorOf(k.Put(ctx, name, "")), k.Delete(ctx, name), c.Register(ctx, name, "", idle),
			errorOf(k.Commit(ctx, holdfast.Txn{If: map[string]uint64{name: 0}})))
	}
	for i, err := range failures {
		if codeOf(err) != "invalidArgument" {
			t.Errorf("call %d: %v", i, err)
		}
	}
	if err := c.Register(ctx, "a", strings.Repeat("v", 65537), idle); codeOf(err) != "resourceExhausted" {
		t.Error(err)
	}
	if revisions, err := k.Commit(ctx, holdfast.Txn{}); err != nil || len(revisions) != 0 {
		t.Error(revisions, err)
	}
}

func TestKeysAcceptATransactionAtEachLimitAndNameTheLimitBeyondIt(t *testing.T) {
	ctx, c := begin(t), connect(t, node)
	g := must(c.Lock(ctx, t.Name()))
	// JSON needs six bytes for each "<", so this makes the largest request that is valid.
	longest := t.Name() + strings.Repeat("<", 509-len(t.Name()))
	largest := putsOf(longest, 128, strings.Repeat("v", 4096-512))
	for _, each := range []struct {
		keys  *holdfast.Keys
		txn   holdfast.Txn
		limit string
	}{
		{c.Keys(), putsOf(longest, 1, strings.Repeat("v", 65537)), "65536"},
		{c.Keys(), putsOf(longest, 1, strings.Repeat("v", 20<<20)), "65536"},
		{c.Keys(), putsOf(longest, 129, ""), "128"},
		{g.Keys(), putsOf(longest, 128, ""), "128"},
		{c.Keys(), putsOf(longest, 128, strings.Repeat("v", 4097-512)), "524288"},
		{g.Keys(), putsOf(longest, 100, strings.Repeat("v", 65536)), "524288"},
	} {
		_, err := each.keys.Commit(ctx, each.txn)
		if codeOf(err) != "resourceExhausted" || !strings.Contains(err.Error(), each.limit) {
			t.Errorf("beyond %s: %v", each.limit, err)
		}
	}
	if written := must(c.Keys().List(ctx, t.Name())); len(written) != 0 {
		t.Fatalf("%d keys were written", len(written))
	}
	if revisions := must(c.Keys().Commit(ctx, largest)); len(revisions) != 128 {
		t.Fatalf("%d keys were written", len(revisions))
	}
	must(g.Keys().Commit(ctx, putsOf(longest, 127, "")))
	must(g.Keys().Put(ctx, longest, strings.Repeat("v", 65536)))
}

func TestKeysReturnTheErrorOfACancelledContextOrAClosedClient(t *testing.T) {
	ctx, c := begin(t), connect(t, node)
	g, k, key := must(c.Lock(ctx, t.Name())), c.Keys(), t.Name()
	expect := func(ctx context.Context, wanted error) {
		for i, err := range []error{errorOf(k.Get(ctx, key)), errorOf(k.List(ctx, key)),
			k.Observe(ctx, key, func([]holdfast.KeyValue) error { return errEnough }),
			errorOf(k.Put(ctx, key, "")), k.Delete(ctx, key),
			errorOf(g.Keys().Put(ctx, key, "")), g.Publish(ctx, key, "")} {
			if !errors.Is(err, wanted) {
				t.Errorf("call %d returned %v instead of %v", i, err, wanted)
			}
		}
	}
	cancelled, cancel := context.WithCancel(ctx)
	cancel()
	expect(cancelled, context.Canceled)
	must(0, c.Close())
	expect(ctx, holdfast.ErrClosed)
	if found := must(connect(t, node).Keys().Get(ctx, key)); found != nil {
		t.Errorf("%+v was written", found)
	}
}

func TestKeysLetTheCallbackModifyItsListUseTheClientAndFail(t *testing.T) {
	ctx, k, prefix := begin(t), connect(t, node).Keys(), t.Name()+"/"
	must(k.Commit(ctx, putsOf(prefix, 3, "v")))
	own := &holdfast.Error{Code: "compacted"} // the observer must not take it for the cell's
	err := k.Observe(ctx, prefix, func(keys []holdfast.KeyValue) error {
		if listed := must(k.List(ctx, prefix)); !reflect.DeepEqual(keys, listed) {
			t.Fatalf("it reports %v instead of %v", keys, listed)
		}
		if len(keys) == 0 {
			return own
		}
		first := keys[0].Key
		for i := range keys {
			keys[i] = holdfast.KeyValue{}
		}
		return k.Delete(ctx, first)
	})
	if err != own {
		t.Fatal(err)
	}
}

// Pages of three events end within the transactions, which have two operations.
func TestKeysShowOnlyWholeTransactionsWhileGoroutinesCompareAndSet(t *testing.T) {
	const writers, increments = 4, 10
	ctx, a, b := begin(t), t.Name()+"/a", t.Name()+"/b"
	k := connect(t, proxy(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/v1/events" {
			r.RequestURI += "&limit=3"
		} else if r.URL.Path == "/v1/keys" && !r.URL.Query().Has("limit") {
			r.RequestURI += "&limit=1"
		}
		forward(w, r)
	})).Keys()
	direct := connect(t, node).Keys()
	must(k.Commit(ctx, holdfast.Txn{Put: map[string]string{a: "0", b: "0"}}))
	countIn := func(keys []holdfast.KeyValue) int {
		if len(keys) != 2 || keys[0].Value != keys[1].Value {
			t.Errorf("%v is part of a transaction", keys)
		}
		return must(strconv.Atoi(keys[0].Value))
	}
	increment := func() error {
		old := must(k.List(ctx, t.Name()))
		next := strconv.Itoa(countIn(old) + 1)
		return errorOf(direct.Commit(ctx, holdfast.Txn{
			If: map[string]uint64{a: old[0].Revision}, Put: map[string]string{a: next, b: next}}))
	}
	last := -1
	err := k.Observe(ctx, t.Name(), func(keys []holdfast.KeyValue) error {
		count := countIn(keys)
		if count <= last {
			t.Errorf("%d comes after %d", count, last)
		}
		if last = count; count == writers*increments {
			return errEnough
		}
		if count == 0 {
			together(writers, func(int) {
				for done := 0; done < increments; {
					if err := increment(); !errors.Is(err, holdfast.ErrConflict) {
						done += must(1, err)
					}
				}
			})
		}
		return nil
	})
	if err != errEnough {
		t.Fatal(err)
	}
}

func TestKeysOfAGrantStopAtItsReleaseWhileItsSessionIsReused(t *testing.T) {
	ctx, c := begin(t), connect(t, node)
	for round := 0; round < 20; round++ {
		g, hasWritten := must(c.TryLock(ctx, t.Name())), make(chan struct{}, 1)
		together(5, func(i int) {
			if i == 0 {
				<-hasWritten
				must(0, g.Release())
				must(0, must(c.TryLock(ctx, t.Name())).Release())
				return
			}
			var err error
			for err == nil {
				if i == 1 && round%2 == 1 {
					err = g.Publish(ctx, t.Name()+"/published", "")
				} else {
					_, err = g.Keys().Put(ctx, t.Name(), "")
				}
				select {
				case hasWritten <- struct{}{}:
				default:
				}
			}
			if !errors.Is(err, holdfast.ErrLost) || !strings.Contains(err.Error(), "released") {
				t.Error(err)
			}
		})
		if left := must(c.Keys().List(ctx, t.Name()+"/")); len(left) != 0 {
			t.Fatalf("%v has outlived its grant", left)
		}
	}
}

func TestKeysStayPermanentAfterARejectedPublish(t *testing.T) {
	var hasRejected atomic.Bool
	ctx := begin(t)
	c := connect(t, proxy(t, func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/txn") && !hasRejected.Load() {
			w.WriteHeader(http.StatusTooManyRequests)
			fmt.Fprint(w, `{"error":{"code":"resourceExhausted","message":"the quota is used up"}}`)
			return
		}
		forward(w, r)
	}))
	g := must(c.Lock(ctx, t.Name()))
	if err := g.Publish(ctx, t.Name(), ""); codeOf(err) != "resourceExhausted" {
		t.Fatal(err)
	}
	hasRejected.Store(true)
	must(g.Keys().Put(ctx, t.Name(), ""))
	must(0, g.Release())
	if must(c.Keys().Get(ctx, t.Name())) == nil {
		t.Fatal("the release has deleted the key")
	}
}

func TestKeysThatWerePublishedStayWithTheLockForItsMinimumHold(t *testing.T) {
	ctx, c := begin(t), connect(t, node)
	g := must(c.Lock(ctx, t.Name(), holdfast.WithMinHold(time.Hour)))
	must(0, g.Publish(ctx, t.Name(), ""))
	must(0, g.Release())
	if found := must(c.Keys().Get(ctx, t.Name())); found == nil {
		t.Error("the key is gone")
	}
	if _, err := c.TryLock(ctx, t.Name()); !errors.Is(err, holdfast.ErrLocked) {
		t.Error(err)
	}
}

// leadOnce returns the failure of the first term's work, and whether Lead then ran the work again.
func leadOnce(ctx context.Context, c *holdfast.Client, name string,
	work func(*holdfast.Grant) error) (hasRunAgain bool, failure error) {
	terms := 0
	_ = c.Lead(ctx, name, "", func(_ context.Context, g *holdfast.Grant) error {
		if terms++; terms > 1 {
			return nil
		}
		failure = work(g)
		return failure
	}, holdfast.WithTTL(10*time.Minute))
	return terms > 1, failure
}

func TestKeysTimeOutAsARequestWhileTheyWaitForEarlierWrites(t *testing.T) {
	large := strings.Repeat("v", 20<<10)
	for _, each := range []struct {
		name                         string
		earlier                      int
		areEarlierGuarded, isGuarded bool
	}{{"turn", 1, true, true}, {"guarded", 4, false, true}, {"unguarded", 4, false, false}} {
		each := each
		t.Run(each.name, func(t *testing.T) {
			ctx, stalled := begin(t), make(chan struct{}, 100)
			stall, resume := context.WithCancel(ctx)
			defer resume()
			c := connect(t, proxy(t, func(w http.ResponseWriter, r *http.Request) {
				if strings.HasSuffix(r.URL.Path, "/txn") {
					stalled <- struct{}{}
					<-stall.Done()
					return
				}
				forward(w, r)
			}))
			hasRunAgain, failure := leadOnce(ctx, c, t.Name(), func(g *holdfast.Grant) error {
				defer resume()
				keys := map[bool]*holdfast.Keys{false: c.Keys(), true: g.Keys()}
				for i := 0; i < each.earlier; i++ {
					go keys[each.areEarlierGuarded].Put(stall, t.Name(), large)
					<-stalled
				}
				brief, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
				defer cancel()
				return errorOf(keys[each.isGuarded].Put(brief, t.Name(), large))
			})
			if !hasRunAgain || !errors.Is(failure, context.DeadlineExceeded) {
				t.Error(hasRunAgain, failure)
			}
		})
	}
}

func TestKeysDoNotReportAnOutageForAContextThatHadAlreadyExpired(t *testing.T) {
	ctx, c, key := begin(t), connect(t, node), t.Name()
	expired, cancel := context.WithTimeout(ctx, 0)
	defer cancel()
	for i, work := range []func(*holdfast.Grant) error{
		func(*holdfast.Grant) error { return errorOf(c.Keys().Get(expired, key)) },
		func(*holdfast.Grant) error { return errorOf(c.Keys().Put(expired, key, "")) },
		func(g *holdfast.Grant) error { return errorOf(g.Keys().Put(expired, key, "")) },
		func(*holdfast.Grant) error { return errorOf(c.Leader(expired, key)) },
	} {
		hasRunAgain, failure := leadOnce(ctx, c, key, work)
		if hasRunAgain || failure != context.DeadlineExceeded {
			t.Errorf("call %d: %v, %v", i, hasRunAgain, failure)
		}
	}
}
