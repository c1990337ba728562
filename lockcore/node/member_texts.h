// Texts about membership that are part of the protocol. Every release of lockctl matches them, so
// they must never change.
#pragma once

#include <string>

#include "lockcore/base/ids.h"

namespace holdfast::node {

// The beginnings of the history notes that record a node's addition and its promotion.
inline std::string added_note_prefix(base::NodeId id) {
  return "node " + std::to_string(id.value) + " at ";
}
inline std::string promoted_note_prefix(base::NodeId id) {
  return "node " + std::to_string(id.value) + " is a voter";
}

// The text after the address, in the error for a second member at the address of `owner`.
inline std::string address_taken_text(base::NodeId owner) {
  return " is the address of node " + std::to_string(owner.value) + " already";
}

}  // namespace holdfast::node
