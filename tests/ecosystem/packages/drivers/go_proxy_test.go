// A proxy for go_client_test.go and go_keys_test.go, which ends a client's stream, and passes each
// of its requests to an HTTP handler.
package holdfast_test

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
)

// proxy returns its URL. It claims to be the only member of the cell of NODE.
func proxy(t *testing.T, handle http.HandlerFunc) string {
	state := fmt.Sprintf(`{"cell":%q,"node":1,"leader":1,"ballot":1,"members":1}`, cellOf(node))
	return serve(t, func(w http.ResponseWriter, _ *http.Request) {
		conn, buffered, err := w.(http.Hijacker).Hijack()
		must(0, err)
		defer conn.Close()
		fmt.Fprint(conn, "HTTP/1.1 101 Switching Protocols\r\n\r\n")
		relay(buffered.Reader, conn, state, handle)
	})
}

func serve(t *testing.T, handle http.HandlerFunc) string {
	server := httptest.NewServer(handle)
	t.Cleanup(server.Close)
	return server.URL
}

func relay(in *bufio.Reader, out io.Writer, state string, handle http.HandlerFunc) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	var writing sync.Mutex
	send := func(id string, status int, body string) {
		message := fmt.Sprintf("%s %d\n%s", id, status, body)
		head := binary.BigEndian.AppendUint64([]byte{0x82, 127}, uint64(len(message)))
		writing.Lock()
		defer writing.Unlock()
		out.Write(append(head, message...))
	}
	send("0", http.StatusOK, state)
	for {
		message, err := readFrame(in)
		if err != nil {
			return
		}
		line, body, _ := bytes.Cut(message, []byte("\n"))
		switch words := strings.Fields(string(line)); words[1] {
		case "CANCEL":
		case "PING":
			send("0", http.StatusOK, state)
		default:
			go func() {
				w := httptest.NewRecorder()
				handle(w, httptest.NewRequest(words[1], words[2], bytes.NewReader(body)).WithContext(ctx))
				send(words[0], w.Code, w.Body.String())
			}()
		}
	}
}

// readFrame relies on the client to send only whole, masked messages.
func readFrame(in io.Reader) ([]byte, error) {
	var head [2]byte
	var extended [8]byte
	var mask [4]byte
	if _, err := io.ReadFull(in, head[:]); err != nil {
		return nil, err
	}
	switch extended[7] = head[1] & 127; extended[7] {
	case 126:
		io.ReadFull(in, extended[6:])
	case 127:
		io.ReadFull(in, extended[:])
	}
	io.ReadFull(in, mask[:])
	payload := make([]byte, binary.BigEndian.Uint64(extended[:]))
	_, err := io.ReadFull(in, payload)
	for i := range payload {
		payload[i] ^= mask[i%4]
	}
	return payload, err
}

// forward sends a request to NODE over plain HTTP.
func forward(w http.ResponseWriter, r *http.Request) {
	asked := must(http.NewRequestWithContext(r.Context(), r.Method, "http://"+node+r.RequestURI,
		bytes.NewReader(must(io.ReadAll(r.Body)))))
	asked.Header.Set("Content-Type", "application/json")
	response, err := http.DefaultClient.Do(asked)
	if err != nil {
		w.WriteHeader(http.StatusBadGateway)
		return
	}
	defer response.Body.Close()
	w.WriteHeader(response.StatusCode)
	io.Copy(w, response.Body)
}

func cellOf(address string) string {
	response := must(http.Get("http://" + address + "/v1/status"))
	defer response.Body.Close()
	var status struct{ Cell string }
	must(0, json.NewDecoder(response.Body).Decode(&status))
	return status.Cell
}
