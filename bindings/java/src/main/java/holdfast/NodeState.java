package holdfast;

/**
 * What a node reports when a stream opens, after a ping, and whenever it changes. The leader is 0
 * if the node knows none.
 */
record NodeState(String cell, long node, long leader, long ballot, long members, boolean retire) {
  /** The cell ID of a node that hasn't joined one. */
  static final String NO_CELL = "0000000000000000";

  static final NodeState UNKNOWN = new NodeState("", 0, 0, 0, 0, false);

  /** Returns null if the text is not a node's state. */
  static NodeState parse(String text) {
    Answer state = Answer.parse(text);
    return !state.text("cell").matches("[0-9a-f]{16}") ? null
        : new NodeState(state.text("cell"), state.number("node"), state.number("leader"),
            state.number("ballot"), state.number("members"), state.flag("retire"));
  }

  boolean leads() {
    return leader != 0 && leader == node;
  }

  boolean isSameNodeAs(NodeState other) {
    return other.node == node && other.cell.equals(cell);
  }

  /** True if the other node names a later leader of the same cell. */
  boolean isOutdatedBy(NodeState other) {
    return other.cell.equals(cell) && other.leader != 0
        && (other.ballot > ballot || other.ballot == ballot && other.leader > leader);
  }
}
