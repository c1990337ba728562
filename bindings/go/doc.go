// Package holdfast takes locks from a Holdfast cell, over its HTTP API.
//
// A program makes one [Client] and shares it. Each [Client.Lock] gives a [Grant], whose context
// ends when the lock is lost:
//
//	g, err := c.Lock(ctx, "ledger")
//	if err != nil {
//		return err
//	}
//	defer g.Release()
//	return write(g.Context(), g.Token())
//
// The layers, from the top: a Client gives each hold a [Session] of its own. A Session keeps one
// lease and its deadline. A cell sends overlapping tries of a request until one is answered. An
// endpoint makes one try.
package holdfast
