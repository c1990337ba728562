// StoreError: what is wrong, with which file, and what to do about it.
#pragma once

#include <stdexcept>
#include <string>

#include "lockcore/base/ids.h"

namespace holdfast::store {

// Some kinds need an operator (foreign, damaged, disk lost), some are the machine's (I/O error,
// disk full). None is ever retried by the process that met it (P11).
class StoreError : public std::runtime_error {
 public:
  enum class Kind { kForeign, kDamaged, kDiskLost, kIo, kFull, kInUse };
  StoreError(Kind what_kind, const std::string& the_problem, const std::string& advice = "")
      : std::runtime_error(advice.empty() ? the_problem : the_problem + "; " + advice),
        kind(what_kind),
        problem(the_problem),
        node_advice(advice) {}
  Kind kind;
  std::string problem;
  // What to do if the error stops a node. It doesn't apply to a backup or a copy. May be empty.
  std::string node_advice;
};

// The directory is another node's, which was `alone` if its log knows of no other voter. Nothing in
// it was changed.
class OtherOwner : public StoreError {
 public:
  OtherOwner(base::NodeId the_owner, bool was_alone, const std::string& the_problem,
             const std::string& advice)
      : StoreError(Kind::kForeign, the_problem, advice), owner(the_owner), alone(was_alone) {}
  base::NodeId owner;
  bool alone;
};

// The advice that ends every message about a directory whose memory can't be trusted (P10, P11).
inline constexpr const char* kReplaceAdvice =
    "move the directory aside and bring the node back under a new id with `lockctl member "
    "replace`; for a single-node cell, restore a backup instead";

}  // namespace holdfast::store
