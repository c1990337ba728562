// Tickets: client ids that the leader gives out before they are registered (G7).
//
// A ticket costs no commit. The first command under it puts the registration ahead of itself, in
// the same batch. A ticket is good once, for one caller, and under this leader only. So a copy that
// comes after its client was forgotten meets an unknown client, and does nothing.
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
    bool is_used = false;  // its registration is proposed, and not applied yet
  };

  // The oldest unused one makes room. Its client then registers by a commit.
  void add(base::ClientId client, const base::Principal& caller, uint64_t ttl_ms);
  Entry* find(base::ClientId client);
  void remove(base::ClientId client) { entries_.erase(client); }
  bool empty() const { return entries_.empty(); }

 private:
  std::unordered_map<base::ClientId, Entry> entries_;
  std::deque<base::ClientId> given_;  // the oldest first; also those that are gone
};

}  // namespace holdfast::node
