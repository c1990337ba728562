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
// tracks the deadline, and one renewer renews all leases. Every request runs as a "race" on a set
// of streams, which keeps a WebSocket to each address, and decides when to ping and when to dial.
package holdfast
