// Tickets: client ids that the leader issues before they are registered (G7).
//
// Issuing a ticket needs no commit. The first command that uses it is preceded by the registration,
// in the same batch. A ticket is valid once, for one caller, and only under this leader. So a late
// duplicate can't recreate a client that has been forgotten.
#pragma once

#include <cstdint>
#include <deque>
#include <string>
#include <unordered_map>

#include "lockcore/base/ids.h"
#include "lockcore/base/principal.h"

namespace holdfast::node {

class Tickets {
 public:
  struct Entry {
    bool is_for(const base::Principal& caller) const {
      return caller.name == name && caller.certificate == certificate;
    }

    std::string name;
    std::string certificate;
    uint64_t ttl_ms = 0;   // of the client's record
    bool is_used = false;  // its registration is queued or proposed, but not yet applied
  };

  // At the limit, evicts the oldest ticket if it is unused. Its client must then register normally.
  void add(base::ClientId client, const base::Principal& caller, uint64_t ttl_ms);
  Entry* find(base::ClientId client);
  void remove(base::ClientId client) { entries_.erase(client); }
  bool empty() const { return entries_.empty(); }

 private:
  std::unordered_map<base::ClientId, Entry> entries_;
  std::deque<base::ClientId> given_;  // oldest first; includes tickets that were removed
};

}  // namespace holdfast::node
