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
// For leader election, [Client.Lead] runs a function whenever the caller is the leader.
// [Client.Leader] returns the current leader, and [Client.Observe] follows its changes.
//
// The layers, from the top: a Client gives each hold a [Session] of its own. A Session keeps one
// lease and its deadline. One renewer renews all leases, in batches and on its own connections.
// Every other request is a race of overlapping tries. A pool makes one try, and the cell knows which
// address to prefer.
package holdfast
