package holdfast

// ephemeralKeys has the keys that a grant's puts attach to its lease. A write counts from when it is
// sent, because it may take effect although no response arrives.
type ephemeralKeys struct {
	published map[string]bool // nil until the first publish is sent
	// registration is set by Register, and outlives the grant. Its key stays ephemeral even after a
	// delete, and its value is the last one that was sent and not rejected.
	registration *KeyValue
}

func (e *ephemeralKeys) has(key string) bool { return e.published[key] || e.isRegistered(key) }

func (e *ephemeralKeys) isRegistered(key string) bool {
	return e.registration != nil && e.registration.Key == key
}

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
	if e.registration == nil {
		return func() { e.forget(added) }
	}
	before := e.registration.Value
	t.eachWrite(func(key, value string) {
		if e.isRegistered(key) {
			e.registration.Value = value
		}
	})
	return func() {
		e.forget(added)
		e.registration.Value = before
	}
}

func (e *ephemeralKeys) forget(keys []string) {
	for _, key := range keys {
		delete(e.published, key)
	}
}
