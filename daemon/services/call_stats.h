// What clients' calls came to since this process began: how long they waited for the node, by
// method, and which errors they were told. Plain counters; /metrics makes text of them.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <map>
#include <string>

#include "daemon/gate/audit.h"
#include "lockcore/base/error.h"
#include "lockcore/base/histogram.h"
#include "lockcore/base/time.h"

namespace holdfast::daemon {

class CallStats {
 public:
  // By the numbers that one interface of rpc/holdfast.capnp gives its methods, in microseconds.
  using Methods = std::array<base::Histogram, 32>;
  Methods cell, client_record, lease;
  uint64_t banned = 0;  // callers that were refused at the entry

  // The driver reads the clock for each event, and once for all answers of a turn: calls are timed
  // by these readings, and need none of their own.
  base::Instant at(base::Instant now) { return now_ = now; }

  // As long as this lives, the calls that begin to wait are of this method. The number is the
  // caller's word: one that doesn't exist is timed as nothing.
  class Dispatch {
   public:
    Dispatch(CallStats& stats, Methods& methods, uint16_t method) : stats_(stats) {
      if (method < methods.size()) stats_.dispatched_ = &methods[method];
    }
    ~Dispatch() { stats_.dispatched_ = nullptr; }
    Dispatch(const Dispatch&) = delete;
    Dispatch& operator=(const Dispatch&) = delete;

   private:
    CallStats& stats_;
  };

  struct Waiting {
    base::Histogram* method = nullptr;  // null: no client's call
    base::Instant since;
  };
  Waiting begin() const { return {dispatched_, now_}; }
  Waiting begin(base::Histogram& method) const { return {&method, now_}; }
  void answered(const Waiting& call) {
    if (call.method == nullptr) return;
    call.method->add(static_cast<uint64_t>((now_ - call.since).ns) / 1000);
  }

  void refused(const base::Error& error) {
    ++errors_[static_cast<size_t>(error.code)];
    if (error.code == base::ErrorCode::kPermissionDenied ||
        error.code == base::ErrorCode::kUnauthenticated) {
      audit_refusal(error);
    }
    if (error.code != base::ErrorCode::kResourceExhausted) return;
    for (const auto& [name, value] : error.detail) {
      if (name == "limit") ++limits_[value];
    }
  }
  const auto& errors() const { return errors_; }  // by base::ErrorCode
  const auto& limits() const { return limits_; }  // how often each one was reached, by its name

 private:
  static constexpr auto kLastCode = static_cast<size_t>(base::ErrorCode::kUnknownClient);

  base::Instant now_;
  base::Histogram* dispatched_ = nullptr;
  std::array<uint64_t, kLastCode + 1> errors_{};
  std::map<std::string, uint64_t> limits_;  // the names are the code's own, and few
};

}  // namespace holdfast::daemon
