/**
 * Locks from a Holdfast cell, over its HTTP API. Begin with {@link holdfast.Client}.
 *
 * <p>The layers, from the top: a Client gives each hold a Session of its own. A Session makes the
 * changes of one Lease, which keeps the deadline. A Race sends overlapping tries of a request until
 * the Cell answers one. An Endpoint makes one try. All of them run on one thread, the Loop.
 */
package holdfast;
