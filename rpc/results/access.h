// Access rules, and the capacities that administrators set for semaphores.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "spare.h"

namespace holdfast {

// Each right includes those before it.
enum class Right {
  none = 0,
  read = 1,   // describe, why, history, watch, get
  use = 2,    // also acquire, elect, put, txn
  admin = 3,  // also force, drain, quotas, capacities, and the rules below the prefix
};

struct Rule {
  std::string who;     // alice, @billing, unix:alice, @unix:ops, cert:FINGERPRINT, or *
  std::string prefix;  // "billing" covers billing and billing/ledger; "" is the whole cell
  Right right = Right::none;
  std::string by;        // the authenticated identity that set the rule
  int64_t since_ms = 0;  // wall time
  Spare<> spare = {};
};

struct Rules {
  bool enabled = false;
  std::vector<Rule> rules;  // sorted by prefix, then by who
  Spare<> spare = {};
};

// A client's authenticated identity. By contrast, Owner::user is only what the client claims.
struct Proven {
  std::string name = "*";  // "*": unauthenticated
  std::vector<std::string> groups = {};
  std::string certificate = {};  // "cert:" and the SHA-256 fingerprint; empty if there is none
  bool local_admin = false;      // root or the daemon's user, on a unix socket
  Spare<> spare = {};
};

struct Capacity {
  std::string name;  // the semaphore's name
  uint32_t capacity = 0;
  std::string reason;
  std::string by;
  int64_t since_ms = 0;  // wall time
  Spare<> spare = {};
};

}  // namespace holdfast
