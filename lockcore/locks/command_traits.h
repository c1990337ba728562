// What every command says about itself. The rest of the system asks this, and lists no commands.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>

#include "lockcore/base/feature_level.h"

namespace holdfast::locks {

enum class Sender : uint8_t {
  kCell,       // the leader alone
  kNewClient,  // a client that has no id yet
  kClient,
};

enum class Effect : uint8_t {
  // It may exceed the limits of a client, and a client with an expired certificate may send it.
  kGivesBack,
  kChanges,
  kAdds,  // the leader refuses it while the disks are nearly full
};

// The right that the caller needs while the rules are enabled. Besides, a command that has a field
// `lease` needs that lease to be the caller's.
enum class Needs : uint8_t {
  kNothing,
  kUseOfLock,  // of the lock in its field `lock`
  kAdminOfLock,
  kAdminOfCell,
  kOwnCheck,  // access.cc has a function for this command
};

struct Traits {
  // A constructor, so that none of the four can be left out.
  constexpr Traits(base::FeatureLevel first_level, Sender from, Effect does, Needs right)
      : level(first_level), sender(from), effect(does), needs(right) {}

  base::FeatureLevel level;  // a cell below this level refuses the command (M2)
  Sender sender;
  Effect effect;
  Needs needs;
};

// For a command's bytes(): a text takes its length, and padding to a word.
constexpr size_t text_bytes(std::string_view text) {
  return text.size() + 8;
}

}  // namespace holdfast::locks
