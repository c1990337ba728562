// Package holdfast acquires locks from a Holdfast cell, over its HTTP API.
//
// A program creates one [Client] and shares it. [Client.Lock] returns a [Grant], whose context is
// cancelled when the lock is lost:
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
// [Keys] stores small values, and follows those under a prefix. The writes of [Grant.Keys] succeed
// only while the grant is held. [Client.Register] keeps a key for as long as a function runs.
//
// Internally, a Client uses a separate [Session] for each grant. A Session has one lease, which
// tracks the deadline. One renewer renews all leases, in batches and on its own connections. Every
// other request runs as a "race" of overlapping attempts, in which the first response wins. The
// cell type chooses each attempt's address, and a connection pool sends it.
package holdfast
