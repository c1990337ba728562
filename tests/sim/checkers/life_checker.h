// Oracle over hellos: a directory that was wiped, or put back as an older copy, is never let in
// again (P10): its owner has forgotten promises. Nor is a node of another cell. And nobody is kept
// out by a membership older than his own. A cell ends for an heir in a member's place, and for
// nothing else (S5).
#pragma once

#include <set>
#include <string>

#include "lockcore/base/config.h"
#include "lockcore/base/ids.h"
#include "lockcore/paxos/message.h"
#include "tests/sim/world.h"

namespace holdfast::sim {

class LifeChecker {
 public:
  explicit LifeChecker(World& world) : world_(world) {}
  // From now on this node runs on a disk that has forgotten what it had promised.
  void on_forgotten(base::NodeId node) { forgotten_.insert(node); }
  bool has_forgotten(base::NodeId node) const { return forgotten_.contains(node); }
  // This node runs on what it has of another cell.
  void on_stranger(base::NodeId node) { strangers_.insert(node); }
  bool is_stranger(base::NodeId node) const { return strangers_.contains(node); }
  bool has_strangers() const { return !strangers_.empty(); }
  // A node of this cell runs beside a newer cell.
  void on_heir() { has_heir_ = true; }
  bool has_heir() const { return has_heir_; }
  // `by` heard the hello of the present process of `peer`, and has nothing against it.
  void on_admitted(base::NodeId by, base::NodeId peer) {
    if (is_stranger(peer) != is_stranger(by)) {
      world_.fail(name(by) + " lets " + name(peer) + " in, which is of another cell");
    }
    if (!forgotten_.contains(peer) || forgotten_.contains(by)) return;
    world_.fail(name(by) + " lets " + name(peer) +
                " in, whose disk has forgotten what it promised (P10)");
  }
  // `by`, a founded node that knows this membership, refuses whoever said this hello.
  void on_refused(base::NodeId by, const base::Config& known, const paxos::Hello& peer,
                  const std::string& why) {
    const bool knows_newer = peer.founding == base::FoundingState::kFounded &&
                             peer.cell == known.cell && peer.config_version > known.version;
    const base::Member* member = known.find(peer.node);
    const bool is_member = member != nullptr && member->incarnation;
    if (!knows_newer || is_member || known.has_removed(peer.node)) return;
    world_.fail(name(by) + " refuses " + name(peer.node) +
                ", which knows a newer membership; the two may be all that is left of a quorum "
                "(P9): " +
                why);
  }
  // The node has dialled a member, and found a test restore where that member never was.
  void on_met_drill(base::NodeId node, bool ends) {
    if (ends) world_.fail(name(node) + " ends for a test restore, which is no heir (S5)");
  }
  // The node has met another cell, of which no leader is known there.
  void on_met_unled(base::NodeId node, bool ends) {
    if (ends) world_.fail(name(node) + " ends for a cell that never led, which is no heir (S5)");
  }
  // A node of an older cell has dialled a member's old place, and found a newer cell there.
  void on_met_heir(base::NodeId node, bool ends) {
    if (!ends) world_.fail(name(node) + " meets its cell's heir, and goes on beside it (S5)");
  }

 private:
  World& world_;
  std::set<base::NodeId> forgotten_;
  std::set<base::NodeId> strangers_;
  bool has_heir_ = false;
};

}  // namespace holdfast::sim
