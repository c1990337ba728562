#include "lockcore/paxos/effects.h"

#include <utility>

namespace holdfast::paxos {

void Effects::send(base::NodeId to, Message message) {
  messages.push_back({to, std::move(message)});
}

void Effects::info(std::string text) {
  notices.push_back({Notice::Level::kInfo, std::move(text)});
}

void Effects::warn(std::string text, const char* event) {
  notices.push_back({Notice::Level::kWarning, std::move(text), event});
}

void Effects::error(std::string text) {
  notices.push_back({Notice::Level::kError, std::move(text)});
}

void Effects::clear() {
  messages.clear();
  writes.clear();
  reads.clear();
  snapshot_reads.clear();
  snapshot_writes.clear();
  snapshot_check.reset();
  notices.clear();
  found_above.reset();
  role_changed = false;
  fatal.reset();
  fatal_event = nullptr;
}

}  // namespace holdfast::paxos
