package holdfast

import (
	"bufio"
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"runtime"
	"sync"
)

const (
	maxAnswerBytes  = 8 << 20
	maxRefusalBytes = 8 << 10

	// RFC 6455, section 5.2.
	finalBit, maskBit       = 0x80, 0x80
	opBinary                = 2
	opClose, opPing, opPong = 8, 9, 10
)

var errStreamClosed = errors.New("the stream was closed")

// connection carries the messages of one stream. Its methods don't block, or call the listener.
type connection interface {
	send(line, body []byte)
	close()
}

// listener receives the events of a connection, one at a time. onClosed is the last.
type listener interface {
	onConnected()
	onBytes()
	onMessage(message []byte)
	onClosed(err error)
}

// webSocket is the real connection. One goroutine reads, and another writes.
type webSocket struct {
	listener listener
	cancel   context.CancelFunc
	hasQueue chan struct{}

	mutex sync.Mutex
	queue []frame
}

type frame struct {
	opcode     byte
	line, body []byte // together they are the payload
}

func dialWebSocket(to target, files *tls.Config, l listener) connection {
	ctx, cancel := context.WithCancel(context.Background())
	w := &webSocket{listener: l, cancel: cancel, hasQueue: make(chan struct{}, 1)}
	go func() {
		defer cancel()
		l.onClosed(w.run(ctx, to, files))
	}()
	return w
}

func (w *webSocket) send(line, body []byte) { w.enqueue(frame{opBinary, line, body}) }

func (w *webSocket) close() { w.cancel() }

func (w *webSocket) enqueue(f frame) {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	w.queue = append(w.queue, f)
	signal(w.hasQueue)
}

// run connects, and reads until the connection fails or is closed.
func (w *webSocket) run(ctx context.Context, to target, files *tls.Config) error {
	socket, err := to.connect(ctx)
	if err != nil {
		return err
	}
	go func() {
		<-ctx.Done()
		socket.Close()
	}()
	w.listener.onConnected()
	conn := socket
	if to.usesTLS() {
		conn = tls.Client(socket, tlsConfigFor(to.endpoint, files))
	}
	progress := &progressReader{Reader: conn, onBytes: func() {}}
	in := bufio.NewReaderSize(progress, 8<<10)
	if err := upgrade(conn, in, to.endpoint); err != nil {
		return err
	}
	progress.onBytes = w.listener.onBytes
	go w.write(ctx, conn)
	for {
		message, err := w.readMessage(in)
		if err == io.EOF {
			return errStreamClosed
		} else if err != nil {
			return err
		}
		w.listener.onMessage(message)
	}
}

func tlsConfigFor(e *endpoint, files *tls.Config) *tls.Config {
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if files != nil {
		config = files.Clone()
		config.NextProtos = nil // a proxy would choose h2, which has no upgrade
	}
	if config.ServerName == "" {
		config.ServerName = e.url.Hostname()
	}
	return config
}

// upgrade opens the WebSocket. It ignores Sec-WebSocket-Accept, because the node's first message is
// a better proof of what the other side is, and FIPS mode forbids SHA-1.
func upgrade(conn net.Conn, in *bufio.Reader, e *endpoint) error {
	var key [16]byte
	if _, err := rand.Read(key[:]); err != nil {
		return err
	}
	if _, err := fmt.Fprintf(conn, "GET %s/v1/stream HTTP/1.1\r\nHost: %s\r\n"+
		"User-Agent: holdfast-go\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n"+
		"Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: %s\r\n\r\n",
		e.url.EscapedPath(), e.url.Host, base64.StdEncoding.EncodeToString(key[:])); err != nil {
		return err
	}
	response, err := http.ReadResponse(in, nil)
	if err != nil || response.StatusCode == http.StatusSwitchingProtocols {
		return err
	}
	body, _ := io.ReadAll(io.LimitReader(response.Body, maxRefusalBytes))
	return newUpgradeError(response.StatusCode, response.Header.Get("Holdfast-Cell"), body)
}

// progressReader calls onBytes whenever it has read something.
type progressReader struct {
	io.Reader
	onBytes func()
}

func (r *progressReader) Read(into []byte) (int, error) {
	count, err := r.Reader.Read(into)
	if count > 0 {
		r.onBytes()
	}
	return count, err
}

// write sends all queued frames with one system call. The reader reports a broken connection.
func (w *webSocket) write(ctx context.Context, to io.Writer) {
	masks := bufio.NewReaderSize(rand.Reader, 256)
	for {
		select {
		case <-w.hasQueue:
		case <-ctx.Done():
			return
		}
		runtime.Gosched() // callers that were woken by the same responses then share a write
		w.mutex.Lock()
		frames := w.queue
		w.queue = nil
		w.mutex.Unlock()
		var out []byte
		for _, f := range frames {
			var mask [4]byte
			_, _ = io.ReadFull(masks, mask[:]) // upgrade has shown that this source works
			out = f.appendTo(out, mask)
		}
		if _, err := to.Write(out); err != nil {
			return
		}
	}
}

func (f frame) appendTo(out []byte, mask [4]byte) []byte {
	out = append(out, finalBit|f.opcode)
	switch size := len(f.line) + len(f.body); {
	case size > 0xffff:
		out = binary.BigEndian.AppendUint64(append(out, maskBit|127), uint64(size))
	case size > 125:
		out = binary.BigEndian.AppendUint16(append(out, maskBit|126), uint16(size))
	default:
		out = append(out, maskBit|byte(size))
	}
	out = append(out, mask[:]...)
	start := len(out)
	out = append(append(out, f.line...), f.body...)
	for i := range out[start:] {
		out[start+i] ^= mask[i%4]
	}
	return out
}

// readMessage joins the fragments of a message, and handles the control frames among them.
func (w *webSocket) readMessage(in *bufio.Reader) (message []byte, _ error) {
	for {
		first, payload, err := readFrame(in, maxAnswerBytes-len(message))
		if err != nil {
			return nil, err
		}
		switch first &^ finalBit {
		case opClose:
			return nil, io.EOF
		case opPing:
			w.enqueue(frame{opcode: opPong, body: payload})
		case opPong:
		default:
			if message != nil {
				payload = append(message, payload...)
			}
			if message = payload; first&finalBit != 0 {
				return message, nil
			}
		}
	}
}

// readFrame returns a frame's first byte and its payload.
func readFrame(in *bufio.Reader, maxBytes int) (first byte, payload []byte, err error) {
	var head [2]byte
	if _, err = io.ReadFull(in, head[:]); err != nil {
		return 0, nil, err
	}
	size := uint64(head[1])
	if size == 126 || size == 127 {
		var extended [8]byte
		field := extended[:]
		if size == 126 {
			field = extended[6:]
		}
		if _, err = io.ReadFull(in, field); err != nil {
			return 0, nil, err
		}
		size = binary.BigEndian.Uint64(extended[:])
	}
	if head[1]&maskBit != 0 || size > uint64(maxBytes) {
		return 0, nil, errors.New("the stream has a malformed or oversized message")
	}
	payload = make([]byte, size)
	_, err = io.ReadFull(in, payload)
	return head[0], payload, err
}
