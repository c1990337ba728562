/**
 * Locks and elections from a Holdfast cell, over its HTTP API. Start with {@link holdfast.Client}.
 *
 * <p>Internally, a Client uses a separate Session for each grant. A Session sends the requests of
 * one Lease, which tracks the deadline. One Renewer renews all leases. For any other request, a
 * Race sends overlapping attempts until the cell responds. The Router chooses the address of each
 * Attempt, and Connections sends it. All of them run on one thread, the Loop.
 */
package holdfast;
