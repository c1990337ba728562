package holdfast

import (
	"fmt"
	"sort"
	"strconv"
)

// The cell's limits. The client checks them too, because a request far beyond them is rejected for
// its size alone, by a node or a proxy, and without the limit that the caller has exceeded.
const (
	maxNameBytes     = 512
	maxValueBytes    = 64 << 10
	maxTxnOperations = 128
	maxTxnBytes      = 512 << 10
)

// Txn is a set of changes that the cell applies together, or not at all. It may change each key
// only once. Its conditions and changes, and the locks that guard it, count toward a limit of 128.
type Txn struct {
	// If has the revision that each of these keys must have. 0 means that the key must not exist.
	If map[string]uint64
	// Put has the new value of each of these keys.
	Put map[string]string
	// Delete lists the keys to delete. They need not exist.
	Delete []string
}

func putOf(key, value string) Txn { return Txn{Put: map[string]string{key: value}} }

// check validates the transaction, together with the locks that guard it.
func (t Txn) check(guards []hold) error {
	names := append(append(sortedKeys(t.If), sortedKeys(t.Put)...), t.Delete...)
	for _, h := range guards {
		names = append(names, h.Lock)
	}
	if len(names) > maxTxnOperations {
		return overLimit("a transaction has %d compares and operations (the limit txnOperations is %d)",
			len(names), maxTxnOperations)
	}
	size := 0
	for _, name := range names {
		if err := checkKeyName(name); err != nil {
			return err
		}
		size += len(name)
	}
	for _, value := range t.Put {
		if len(value) > maxValueBytes {
			return overLimit("a value of %d bytes is too long; at most %d bytes (%d KiB) are allowed",
				len(value), maxValueBytes, maxValueBytes>>10)
		}
		size += len(value)
	}
	if size > maxTxnBytes {
		return overLimit("a transaction's keys and values have %d bytes (the limit txnBytes is %d)",
			size, maxTxnBytes)
	}
	return nil
}

func (t Txn) valueBytes() (size int) {
	for _, value := range t.Put {
		size += len(value)
	}
	return size
}

func overLimit(format string, args ...any) error {
	return &Error{"resourceExhausted", fmt.Sprintf(format, args...)}
}

func checkKeyName(name string) error {
	if len(name) > maxNameBytes {
		return &Error{"invalidArgument",
			fmt.Sprintf("the name has %d bytes; at most %d are allowed", len(name), maxNameBytes)}
	}
	return checkName(name)
}

// body returns the request for the transaction. leases has the lease of each ephemeral key.
func (t Txn) body(guards []hold, leases map[string]string) *change {
	body := &change{}
	for _, h := range guards {
		body.Compare = append(body.Compare, []any{"holds", h.Lock, "==", decimal(h.Token)})
	}
	for _, key := range sortedKeys(t.If) {
		body.Compare = append(body.Compare, []any{"revision", key, "==", decimal(t.If[key])})
	}
	for _, key := range sortedKeys(t.Put) {
		// Even text is sent as base64, because JSON's escapes could exceed the limit on a request.
		put := []any{"put", key, fields{"base64": []byte(t.Put[key])}}
		if lease, isEphemeral := leases[key]; isEphemeral {
			put = append(put, lease)
		}
		body.Then = append(body.Then, put)
	}
	for _, key := range t.Delete {
		body.Then = append(body.Then, []any{"delete", key})
	}
	return body
}

// decimal avoids a JSON number, because the revisions of a restored cell can exceed 2^53.
func decimal(number uint64) string { return strconv.FormatUint(number, 10) }

func sortedKeys[V any](values map[string]V) []string {
	keys := make([]string, 0, len(values))
	for key := range values {
		keys = append(keys, key)
	}
	sort.Strings(keys)
	return keys
}
