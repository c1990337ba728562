package holdfast

// ephemeralKeys has the keys that a grant's puts attach to its lease. A write counts from when it is
// sent, because it may take effect although no response arrives.
type ephemeralKeys struct {
	published map[string]bool // nil until the first publish is sent
}

func (e *ephemeralKeys) has(key string) bool { return e.published[key] }

// hasPublished stays true after the keys are deleted or rejected.
func (e *ephemeralKeys) hasPublished() bool { return e.published != nil }

// noteSending records a transaction. Call undo if the cell rejects it.
func (e *ephemeralKeys) noteSending(t Txn) (undo func()) {
	var added []string
	for key := range t.Publish {
		if e.published == nil {
			e.published = map[string]bool{}
		}
		if !e.published[key] {
			e.published[key], added = true, append(added, key)
		}
	}
	return func() { e.forget(added) }
}

func (e *ephemeralKeys) forget(keys []string) {
	for _, key := range keys {
		delete(e.published, key)
	}
}
