/**
 * Locks and elections from a Holdfast cell, over its HTTP API. Begin with {@link holdfast.Client}.
 *
 * <p>The layers, from the top: a Client gives each hold a Session of its own. A Session makes the
 * changes of one Lease, which keeps the deadline. One Renewer renews all leases. For any other
 * request, a Race sends overlapping tries until the Cell answers one. The Router chooses the
 * address of each Try, and Connections sends it. All of them run on one thread, the Loop.
 */
package holdfast;
