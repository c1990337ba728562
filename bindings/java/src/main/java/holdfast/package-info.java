/**
 * Locks and elections from a Holdfast cell, over its HTTP API. Start with {@link holdfast.Client}.
 *
 * <p>Internally, a Client uses a separate Session for each grant. A Session sends the requests of
 * one Lease, which tracks the deadline. One Renewer renews all leases. Every request runs as a Race
 * on a set of Streams, which keeps a WebSocket to each Address, and decides when to ping and when
 * to dial. All of them run on one thread, the Loop.
 */
package holdfast;
