// TriedAddresses: the IP addresses that each endpoint has led to during a series of timeouts.
//
// A frozen node's host still accepts connections, so it would win every dial of a host name that
// lists it first. Any failure other than a timeout clears the list. Otherwise one timeout could
// leave the client stuck at an address that rejects it, or that belongs to another cell.
#pragma once

#include <cstddef>
#include <string>
#include <utility>
#include <vector>

#include "bindings/cpp/src/core/messages.h"

namespace holdfast::client {

class TriedAddresses {
 public:
  static constexpr size_t kMaxEntries = 64;

  // Returns the addresses that this connection should avoid, the least recently tried first.
  std::vector<std::string> on_connect(const Effects::Connect& wanted) {
    if (!wanted.follows_timeout) {
      std::erase_if(entries_, [&](const Entry& each) { return each.endpoint == wanted.address; });
    }
    std::vector<std::string> avoided;
    for (const Entry& each : entries_) {
      if (each.endpoint == wanted.address) avoided.push_back(each.address);
    }
    return avoided;
  }

  void on_reached(std::string endpoint, std::string address) {
    Entry entry{std::move(endpoint), std::move(address)};
    std::erase(entries_, entry);
    if (entries_.size() == kMaxEntries) entries_.erase(entries_.begin());
    entries_.push_back(std::move(entry));
  }

 private:
  struct Entry {
    std::string endpoint, address;
    bool operator==(const Entry&) const = default;
  };

  std::vector<Entry> entries_;  // the oldest first
};

}  // namespace holdfast::client
