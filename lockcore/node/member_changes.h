// What an operator asks of the leader: to hand over, to change who belongs to the cell.
//
// All of it says how things are to be, so it may be asked again whenever its outcome is unknown:
// what is so already is answered with "done", and what is under way when that is over.
#pragma once

#include <optional>
#include <string>
#include <variant>

#include "lockcore/base/config.h"
#include "lockcore/base/error.h"
#include "lockcore/base/ids.h"
#include "lockcore/base/principal.h"

namespace holdfast::node {

// What the daemon knows about a request, for the history of the change.
struct AdminProof {
  base::Principal by = {};       // the caller; recorded from feature level 5 on
  std::string certificate = {};  // of the node that the change is about; empty: not known
};

struct TransferLeader {
  base::NodeId to;  // 0: whoever is furthest
};
// As a learner. An incarnation comes from the node itself, when it joins; 0: it will come.
struct AddMember {
  base::NodeId id;
  std::string address;
  base::Incarnation incarnation;
  base::FeatureLevel level;  // what its build knows, if it is the node itself that asks
  AdminProof proof = {};
};
struct PromoteMember {
  base::NodeId id;
  AdminProof proof = {};
};
struct RemoveMember {
  base::NodeId id;
  AdminProof proof = {};
};
struct UpdateMember {
  base::NodeId id;
  std::string address;
  AdminProof proof = {};
};
// To the highest that all members know. From then on no older build can take part.
struct RaiseLevel {
  AdminProof proof = {};
};
using AdminRequest =
    std::variant<TransferLeader, AddMember, PromoteMember, RemoveMember, UpdateMember, RaiseLevel>;

// A decision about a membership change (P9): what is to hold, or why it may not.
struct Change {
  base::Config next;  // as it is, if nothing has to be done
  std::string note;   // in words; empty: nothing has to be done
};
using Decision = std::variant<base::Error, Change>;

}  // namespace holdfast::node
