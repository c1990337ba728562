package holdfast

import (
	"fmt"
	"sort"
	"strconv"
)

// The cell's limits. The client checks them too, because a request far beyond them is rejected for
// its size alone, without the limit that the caller has exceeded.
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
	// Publish is like Put, for keys that end with the grant, as those of [Grant.Publish] do. Only a
	// grant's transaction may have any.
	Publish map[string]string
	// Delete lists the keys to delete. They need not exist.
	Delete []string
}

func putOf(key, value string) Txn { return Txn{Put: map[string]string{key: value}} }

// check validates the transaction, together with the locks that guard it.
func (t Txn) check(guards []hold) error {
	if len(t.Publish) > 0 && len(guards) == 0 {
		return &Error{"invalidArgument", "only a grant's transaction can publish: use Grant.Keys"}
	}
	names := append(sortedKeys(t.If), t.Delete...)
	t.eachWrite(func(key, _ string) { names = append(names, key) })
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
	longest := 0
	t.eachWrite(func(_, value string) {
		if size += len(value); len(value) > longest {
			longest = len(value)
		}
	})
	if longest > maxValueBytes {
		return overLimit("a value of %d bytes is too long; at most %d bytes (%d KiB) are allowed",
			longest, maxValueBytes, maxValueBytes>>10)
	}
	if size > maxTxnBytes {
		return overLimit("a transaction's keys and values have %d bytes (the limit txnBytes is %d)",
			size, maxTxnBytes)
	}
	return nil
}

// eachWrite visits the keys of Put, and then those of Publish.
func (t Txn) eachWrite(visit func(key, value string)) {
	for _, values := range []map[string]string{t.Put, t.Publish} {
		for _, key := range sortedKeys(values) {
			visit(key, values[key])
		}
	}
}

func (t Txn) valueBytes() (size int) {
	t.eachWrite(func(_, value string) { size += len(value) })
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

// body returns the request for the transaction. It attaches the ephemeral keys to the lease.
func (t Txn) body(guards []hold, ephemeral *ephemeralKeys, lease string) *change {
	body := &change{}
	for _, h := range guards {
		body.Compare = append(body.Compare, []any{"holds", h.Lock, "==", decimal(h.Token)})
	}
	for _, key := range sortedKeys(t.If) {
		body.Compare = append(body.Compare, []any{"revision", key, "==", decimal(t.If[key])})
	}
	t.eachWrite(func(key, value string) {
		// Even text is sent as base64, because JSON's escapes could exceed the limit on a request.
		put := []any{"put", key, fields{"base64": []byte(value)}}
		if ephemeral.has(key) {
			put = append(put, lease)
		}
		body.Then = append(body.Then, put)
	})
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
