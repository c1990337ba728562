// A hash of everything that a client core does, to show that a refactoring changes none of it.
//
// If HOLDFAST_DIGESTS names a file, each simulated run and each Script appends a line to it. Sort
// the files of two builds, and compare them.
#pragma once

#include <cstdlib>
#include <fstream>
#include <string>

#include "bindings/cpp/src/core/core.h"
#include "lockcore/base/random.h"

namespace holdfast::client {

class EffectDigest {
 public:
  static bool is_wanted() { return file() != nullptr; }

  void add(uint64_t value) { hash_ = base::Random(hash_ ^ value).next(); }
  void add(const std::string& text) { add(std::hash<std::string>{}(text)); }
  void add(const Effects& fx, const Core& core, base::Instant now) {
    for (const auto& it : fx.connects) {
      add_all(1, it.connection, it.address, it.through_others, it.beside, it.turn,
              it.follows_timeout);
    }
    for (const auto& it : fx.relays) add_all(2, it.connection, it.via);
    for (const auto& it : fx.sends) {
      add_all(3, it.connection, it.request, it.body->index());
      if (const auto* status = std::get_if<StatusRequest>(it.body)) {
        add_all(status->verify, status->wait_ms, status->seen_news, status->wants_ticket);
      }
    }
    for (const auto& it : fx.drops) add_all(4, it.connection, it.request);
    for (const ConnectionId connection : fx.closes) add_all(5, connection);
    for (const auto& it : fx.log_records) add_all(6, it.text);
    for (const auto& it : fx.completions) {
      add_all(7, it.ref, it.outcome.index());
      if (const auto* failure = std::get_if<Failure>(&it.outcome)) add(failure->message);
    }
    for (const auto& it : fx.session_events) add_all(8, it.session, it.what.index());
    add_all(now.ns, core.next_timer().ns, core.outage_cause(now, now));
  }

  void save(const std::string& name) const {
    if (is_wanted()) std::ofstream(file(), std::ios::app) << name << ' ' << hash_ << '\n';
  }

 private:
  static const char* file() {
    static const char* const kFile = std::getenv("HOLDFAST_DIGESTS");
    return kFile;
  }
  void add_all(const auto&... values) { (add(values), ...); }

  uint64_t hash_ = 0;
};

}  // namespace holdfast::client
