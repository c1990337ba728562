// The Go client's own idioms: contexts, callbacks and error types. go_test.py runs these tests with
// the address of a node in NODE.
package holdfast_test

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path"
	"strings"
	"syscall"
	"testing"
	"time"

	"holdfast"
)

const otherCell = "0123456789abcdef"

var node = os.Getenv("NODE")

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// begin returns a context that limits how long a failing test takes.
func begin(t *testing.T) context.Context {
	t.Parallel()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	t.Cleanup(cancel)
	return ctx
}

func connect(t *testing.T, endpoints ...string) *holdfast.Client {
	c := must(holdfast.Connect(holdfast.Config{Endpoints: endpoints, Logf: func(string, ...any) {}}))
	t.Cleanup(func() { c.Close() })
	return c
}

func codeOf(err error) string {
	var refusal *holdfast.Error
	if errors.As(err, &refusal) {
		return refusal.Code
	}
	return ""
}

func TestAValueKeepsItsBytesAndATermOutlivesTheContextOfItsCampaign(t *testing.T) {
	ctx, c := begin(t), connect(t, node)
	for _, value := range []string{"", "a\x00ü\"<\uFFFD", "\xff\x00\xfe", "\xed\xa0\x80"} {
		waiting, cancel := context.WithCancel(ctx)
		g := must(c.Campaign(waiting, t.Name(), value, holdfast.WithReason("why")))
		cancel()
		got := must(c.Leader(ctx, t.Name()))
		if got == nil || got.Value != value || got.Token != g.Token() || got.Reason != "why" ||
			got.Owner.PID != os.Getpid() || g.Context().Err() != nil {
			t.Fatalf("%q gave %+v, and the grant's context has %v", value, got, g.Context().Err())
		}
		must(0, g.Release())
		if got := must(c.Leader(ctx, t.Name())); got != nil {
			t.Fatalf("%+v leads after resigning", got)
		}
	}
}

func TestATLSConfigRejectsAPlaintextEndpoint(t *testing.T) {
	config := holdfast.Config{Endpoints: []string{"http://" + node}, TLS: &tls.Config{}}
	_, err := holdfast.Connect(config)
	if err == nil || !strings.Contains(err.Error(), "write https://") {
		t.Fatal(err)
	}
}

func TestTheWordCellIsNotAnEndpoint(t *testing.T) {
	_, err := holdfast.Connect(holdfast.Config{Endpoints: []string{node, "Cell", otherCell}})
	if err == nil || !strings.Contains(err.Error(), "cell:ID") {
		t.Fatal(err)
	}
}

func TestATLSConfigIgnoresSocketsOnlyIfItHasACertificate(t *testing.T) {
	ctx := begin(t)
	socket, plain := "unix:"+path.Join(t.TempDir(), "s"), serve(t, http.NotFound)
	get := func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return nil, io.EOF }
	for config, usesSocket := range map[*tls.Config]bool{
		{}: true, {Certificates: []tls.Certificate{{}}}: false, {GetClientCertificate: get}: false,
	} {
		c := must(holdfast.Connect(holdfast.Config{
			Endpoints: []string{socket, strings.TrimPrefix(plain, "http://")}, TLS: config}))
		brief, cancel := context.WithTimeout(ctx, time.Second)
		_, err := c.Describe(brief, t.Name()) // the error names each endpoint
		cancel()
		c.Close()
		if err == nil || strings.Contains(err.Error(), socket) != usesSocket {
			t.Errorf("usesSocket is %v, but the error is %v", usesSocket, err)
		}
	}
}

func TestADeadlineNamesEachEndpointAndKeepsItsCause(t *testing.T) {
	ctx := begin(t)
	hang := func(_ http.ResponseWriter, r *http.Request) {
		select {
		case <-r.Context().Done():
		case <-ctx.Done():
		}
	}
	silent := strings.TrimPrefix(serve(t, hang), "http://")
	missing := "unix:" + path.Join(t.TempDir(), "s")
	describe := func(endpoints ...string) error {
		brief, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		_, err := connect(t, endpoints...).Describe(brief, t.Name())
		if !errors.Is(err, context.DeadlineExceeded) ||
			!strings.Contains(err.Error(), silent+": no response") {
			t.Fatal(err)
		}
		return err
	}
	if err := describe(silent); errors.Unwrap(err) != nil {
		t.Fatalf("%v has a cause", err)
	} else if timeout, ok := err.(net.Error); !ok || !timeout.Timeout() {
		t.Fatalf("%v is not a net.Error that reports a timeout", err)
	}
	err := describe(missing, silent)
	if !errors.Is(err, syscall.ENOENT) || !strings.Contains(err.Error(), missing+": ") {
		t.Fatal(err)
	}
}

func TestTryLockPrintsOneLineAndKeepsTheNodesMessage(t *testing.T) {
	const sent = "drained: a\nb; resending seq 1 returns this same response, so try again"
	ctx, c := begin(t), connect(t, proxy(t, func(w http.ResponseWriter, r *http.Request) {
		if path.Base(r.URL.Path) != "acquire" {
			forward(w, r)
			return
		}
		w.WriteHeader(http.StatusConflict)
		fmt.Fprintf(w, `{"error":{"code":"wouldBlock","message":%q}}`, sent)
	}))
	_, err := c.TryLock(ctx, t.Name())
	var refusal *holdfast.Error
	if !errors.Is(err, holdfast.ErrLocked) || !errors.As(err, &refusal) || refusal.Message != sent ||
		!strings.HasSuffix(err.Error(), `: drained: a\nb`) {
		t.Fatal(err)
	}
}

func TestCampaignFailsForAValueThatIsTooLarge(t *testing.T) {
	ctx, c := begin(t), connect(t, node)
	for _, size := range []int{64<<10 + 1, 8 << 20} {
		if _, err := c.Campaign(ctx, t.Name(), strings.Repeat("x", size)); codeOf(err) == "" {
			t.Errorf("%d bytes gave %v", size, err)
		}
	}
}

func TestCampaignRejectsTheOptionsOfOtherKindsOfLock(t *testing.T) {
	ctx, c := begin(t), connect(t, node)
	for _, option := range []holdfast.Option{holdfast.WithShared(), holdfast.WithNames("other"),
		holdfast.WithCapacity(2), holdfast.WithPermits(2)} {
		_, err := c.Campaign(ctx, t.Name(), "", option)
		if codeOf(err) != "invalidArgument" || !strings.Contains(err.Error(), "Campaign") {
			t.Error(err)
		}
	}
}

func TestTheCallbackMayUseTheClientChangeItsArgumentAndCancel(t *testing.T) {
	ctx, cancel := context.WithCancel(begin(t))
	defer cancel()
	c := connect(t, node)
	var g *holdfast.Grant
	var seen []string
	err := c.Observe(ctx, t.Name(), func(leader *holdfast.Leader) {
		if leader != nil {
			seen = append(seen, leader.Value)
			*leader = holdfast.Leader{} // would hide the next vacancy, if the observer shared it
			must(0, g.Release())
		} else if seen = append(seen, "vacant"); g == nil {
			g = must(c.Campaign(ctx, t.Name(), "a"))
		} else {
			cancel()
		}
	})
	if !errors.Is(err, context.Canceled) || fmt.Sprint(seen) != "[vacant a vacant]" {
		t.Fatal(err, seen)
	}
}

func TestTheErrorOfObserveSaysWhyItReturned(t *testing.T) {
	ctx, c := begin(t), connect(t, node)
	ignore := func(*holdfast.Leader) {}
	if err := c.Observe(ctx, "a//b", ignore); codeOf(err) != "invalidArgument" {
		t.Error(err)
	}
	brief, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
	defer cancel()
	if err := c.Observe(brief, t.Name(), ignore); !errors.Is(err, context.DeadlineExceeded) {
		t.Error(err)
	}
	err := c.Observe(ctx, t.Name(), func(*holdfast.Leader) { c.Close() })
	if !errors.Is(err, holdfast.ErrClosed) {
		t.Error(err)
	}
	if _, err := c.Leader(ctx, t.Name()); !errors.Is(err, holdfast.ErrClosed) {
		t.Error(err)
	}
}

func TestAnObserverOfANewCellFindsALeaderWhoseEventsWereCompacted(t *testing.T) {
	ctx, cancel := context.WithCancel(begin(t))
	defer cancel()
	c := connect(t, proxy(t, func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/v1/keys":
			fmt.Fprint(w, `{"revision":"0","items":[],"more":false}`)
		case "/v1/events":
			fmt.Fprint(w, `{"upto":"9","items":[],"more":false}`)
		default:
			forward(w, r)
		}
	}))
	err := c.Observe(ctx, t.Name(), func(leader *holdfast.Leader) {
		if leader == nil {
			must(c.Campaign(ctx, t.Name(), ""))
		} else {
			cancel()
		}
	})
	if !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}
}

func TestErrorKeepsTheTwoFieldsThatUnkeyedLiteralsRelyOn(t *testing.T) {
	got := fmt.Sprintf("%+v", holdfast.Error{Code: "a", Message: "b"})
	if got != "{Code:a Message:b}" {
		t.Error(got)
	}
}

func TestARejectedUpgradeIsTheErrorOfItsNode(t *testing.T) {
	ctx, c := begin(t), connect(t, serve(t, func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusForbidden)
		fmt.Fprint(w, `{"error":{"code":"permissionDenied","message":"banned"}}`)
	}))
	_, lockErr := c.Lock(ctx, t.Name())
	_, readErr := c.Keys().Get(ctx, t.Name())
	for _, err := range []error{lockErr, readErr} {
		if codeOf(err) != "permissionDenied" || errors.Is(err, holdfast.ErrUnavailable) {
			t.Error(err)
		}
	}
}

func TestAFailedUpgradeQuotesANodesErrorWithoutJSON(t *testing.T) {
	ctx, c := begin(t), connect(t, serve(t, func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusNotFound)
		fmt.Fprint(w, `{"error":{"code":"notFound","message":"no such\nroute"}}`)
	}))
	_, err := c.Lock(ctx, t.Name())
	if !errors.Is(err, holdfast.ErrUnavailable) || codeOf(err) != "" ||
		!strings.HasSuffix(err.Error(), `WebSockets: HTTP 404: notFound: no such\nroute`) {
		t.Error(err)
	}
}
