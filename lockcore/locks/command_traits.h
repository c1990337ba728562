// The properties that every command declares, so that other code needs no lists of commands.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>

#include "lockcore/base/feature_level.h"

namespace holdfast::locks {

enum class Sender : uint8_t {
  kCell,       // only the leader
  kNewClient,  // a client that has no id yet
  kClient,
};

enum class Effect : uint8_t {
  // A release or similar command. It may exceed the per-client limits, and is allowed even if the
  // caller's certificate has expired.
  kGivesBack,
  kChanges,
  kAdds,  // the leader refuses it while the disks are nearly full
};

// The permission that the caller needs while access control is enabled. In addition, if the command
// has a `lease` field, the caller must be allowed to use that lease.
enum class Needs : uint8_t {
  kNothing,
  kUseOfLock,  // `use` permission for the lock in the command's `lock` field
  kAdminOfLock,
  kAdminOfCell,
  kOwnCheck,  // access.cc has a function for this command
};

struct Traits {
  // The constructor ensures that no field can be omitted.
  constexpr Traits(std::string_view label, base::FeatureLevel first_level, Sender from, Effect does,
                   Needs right)
      : name(label), level(first_level), sender(from), effect(does), needs(right) {}

  std::string_view name;     // its label in the metrics
  base::FeatureLevel level;  // a cell below this level refuses the command (M2)
  Sender sender;
  Effect effect;
  Needs needs;
};

// Estimates a string's encoded size for a command's bytes(): its length, plus padding to a word.
constexpr size_t text_bytes(std::string_view text) {
  return text.size() + 8;
}

}  // namespace holdfast::locks
