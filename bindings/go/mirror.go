package holdfast

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"sort"
)

// What a key or an event costs in a page, beyond its name and value.
const itemBytes = 100

var errRulesChanged = errors.New("the access rules have changed")

// isOutdated reports whether a mirror must list again, because events can't bring it up to date.
func isOutdated(err error) bool { return err == errRulesChanged || hasCode(err, "compacted") }

// mirror is a copy of the keys under a prefix.
//
// Each operation of a transaction has its own revision, and a page of events can end between two of
// them. The copy is therefore consistent only at a revision that a node has reported as its newest,
// which is where load and follow stop.
type mirror struct {
	prefix string
	ask    asker
	keys   []KeyValue // sorted by name
	cursor uint64     // keys reflects all events up to this revision

	rulesVersion string // of the pages since the listing began; empty if that is unknown
}

// load replaces the copy. It starts over if the copy becomes outdated meanwhile.
func (m *mirror) load(ctx context.Context) error {
	for {
		began := now()
		if err := m.loadOnce(ctx); !isOutdated(err) {
			return err
		}
		sleep(ctx, began+patienceFor(defaultTTL)-now())
	}
}

// loadOnce lists the keys. The pages show different moments, so it then replays the events from the
// first page's revision to the last one's.
func (m *mirror) loadOnce(ctx context.Context) error {
	m.keys, m.rulesVersion = []KeyValue{}, ""
	for after := ""; ; {
		page, err := m.page(ctx, m.keysAfter(after))
		if err != nil {
			return err
		}
		if after == "" {
			m.cursor = page.Revision
		}
		for _, key := range page.Items {
			m.keys, after = append(m.keys, KeyValue{key.Key, key.value(), key.Revision}), key.Key
		}
		if !page.More {
			return m.replay(ctx, page.Revision)
		}
	}
}

// follow waits for events, and brings the copy up to date.
func (m *mirror) follow(ctx context.Context) error {
	began := now()
	err := m.followEvents(ctx)
	if !isOutdated(err) {
		return err
	}
	sleep(ctx, began+patienceFor(defaultTTL)-now())
	return m.load(ctx)
}

func (m *mirror) followEvents(ctx context.Context) error {
	poll := m.eventsUpTo(m.cursor)
	poll.wait = longestWait
	page, err := m.page(ctx, poll)
	if err != nil {
		return err
	}
	if len(page.Items) == 0 {
		sleep(ctx, page.sent+shortWait-now()) // don't spin if the poll returns without waiting
	}
	if m.cursor == 0 { // a poll from a new cell's cursor omits compacted events without an error
		return m.load(ctx)
	}
	if page.More {
		return m.catchUp(ctx, page)
	}
	m.applyUpTo(page, page.Upto)
	return nil
}

// catchUp continues from a page of events that is not the last one. Once the events have cost more
// than a listing would, it lists instead, or a slow observer would fall further behind each time.
func (m *mirror) catchUp(ctx context.Context, page *keysAnswer) error {
	// Stop at a fixed revision, because under constant writes More might never become false.
	newest, err := m.page(ctx, keysRead(cursorPath, hasItems))
	if err != nil {
		return err
	}
	budget := 0
	for _, key := range m.keys {
		budget += itemBytes + len(key.Key) + len(key.Value)
	}
	for {
		if m.applyUpTo(page, newest.Revision); m.cursor >= newest.Revision {
			return nil
		}
		for _, event := range page.Items {
			budget -= itemBytes + len(event.Name) + len(event.Value) + len(event.ValueBase64)
		}
		if budget < 0 {
			return m.load(ctx)
		}
		if page, err = m.page(ctx, m.eventsUpTo(m.cursor+1)); err != nil {
			return err
		}
	}
}

// replay applies the events up to exactly this revision.
func (m *mirror) replay(ctx context.Context, revision uint64) error {
	for m.cursor < revision {
		page, err := m.page(ctx, m.eventsUpTo(m.cursor+1))
		if err != nil {
			return err
		}
		m.applyUpTo(page, revision)
	}
	return nil
}

// applyUpTo applies a page's events, except those after the revision, and advances the cursor.
func (m *mirror) applyUpTo(page *keysAnswer, revision uint64) {
	if page.Upto < revision {
		revision = page.Upto
	}
	changes := map[string]*KeyValue{}
	for _, event := range page.Items {
		if event.Revision > revision {
			break
		}
		switch event.Type { // locks have events under the same prefix
		case "put":
			changes[event.Name] = &KeyValue{event.Name, event.value(), event.Revision}
		case "delete":
			changes[event.Name] = nil
		}
	}
	// Most changes give a key a new value, which needs no copy of the others.
	for name, changed := range changes {
		if at, isFound := positionOf(name, m.keys); isFound && changed != nil {
			m.keys[at] = *changed
			delete(changes, name)
		}
	}
	if m.cursor = revision; len(changes) > 0 {
		m.keys = merged(m.keys, changes)
	}
}

// merged returns the sorted keys with the changes, in which nil means a deletion. It copies the
// keys once, however many changes there are.
func merged(keys []KeyValue, changes map[string]*KeyValue) []KeyValue {
	result := make([]KeyValue, 0, len(keys)+len(changes))
	for _, name := range sortedKeys(changes) {
		at, isFound := positionOf(name, keys)
		if result, keys = append(result, keys[:at]...), keys[at:]; isFound {
			keys = keys[1:]
		}
		if changed := changes[name]; changed != nil {
			result = append(result, *changed)
		}
	}
	return append(result, keys...)
}

// positionOf returns the index of the first key that isn't before the name.
func positionOf(name string, keys []KeyValue) (at int, isFound bool) {
	at = sort.Search(len(keys), func(i int) bool { return keys[i].Key >= name })
	return at, at < len(keys) && keys[at].Key == name
}

func (m *mirror) keysAfter(name string) request {
	return keysRead(
		fmt.Sprintf("/v1/keys?prefix=%s&after=%s", url.QueryEscape(m.prefix), url.QueryEscape(name)),
		hasItems)
}

// eventsUpTo returns a request for the events after the cursor, whose page must cover at least
// this revision.
func (m *mirror) eventsUpTo(least uint64) request {
	return keysRead(fmt.Sprintf("/v1/events?prefix=%s&after=%d", url.QueryEscape(m.prefix), m.cursor),
		func(page *keysAnswer) bool { return hasItems(page) && page.Upto >= least })
}

func hasItems(page *keysAnswer) bool { return page.Items != nil }

// page fails if the access rules have changed, since they decide which keys and events it shows.
func (m *mirror) page(ctx context.Context, r request) (*keysAnswer, error) {
	got, err := m.ask(ctx, r)
	if err != nil {
		return nil, err
	}
	// During an upgrade, a follower forwards polls to a leader of 0.9.0, which sends no version.
	if version := got.keys.RulesVersion; m.rulesVersion == "" {
		m.rulesVersion = version
	} else if version != "" && version != m.rulesVersion {
		return nil, errRulesChanged
	}
	return got.keys, nil
}
