#include "daemon/http/renewals.h"

#include <fmt/format.h>
#include <kj/vector.h>

#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "daemon/http/session_answers.h"
#include "daemon/http/sessions.h"
#include "lockcore/base/limits.h"
#include "lockcore/locks/refusal.h"
#include "rpc/limits.h"
#include "rpc/results/to_json.h"
#include "rpc/wire/convert.h"

namespace holdfast::daemon::http {
namespace {

// How long confirmed renewals wait for a renewal that is blocked on a disk write.
constexpr auto kWaitForDisks = 100 * kj::MILLISECONDS;
// Leases are read in groups of about this many holds, which bounds memory and the work per turn.
constexpr size_t kHoldsReadAtOnce = 4096;

static_assert(kMaxRenewedSessions <= base::kMaxRenewalsPerCall);
static_assert(kMaxRenewedSessions < rpc::kMaxJsonValues);
static_assert(2 * (kMaxCallsPerUpstream + kMaxRenewedSessions) < rpc::kMaxOpenCalls);
static_assert(2 * kMaxRenewalResultBytes <= rpc::kMaxQueuedBytes);

std::string error_result(const base::Error& error) {
  rpc::JsonWriter out;
  rpc::write_error(out.begin_object(), base::error_code_name(error.code), error.message,
                   error.detail);
  return out.end_object().take();
}

// One attempt at the request. It renews all sessions in one call, and then each session that has no
// result yet in a separate call. Finally it reads the holds of the renewed sessions.
class Renewals {
 public:
  Renewals(Exchange& exchange, wire::Cell::Client& cell,
           const std::vector<std::optional<SessionId>>& ids)
      : exchange_(exchange), cell_(cell) {
    for (const std::optional<SessionId>& id : ids) {
      Entry& entry = entries_.emplace_back(Entry{id.value_or(SessionId{})});
      if (!id) {
        entry.result =
            error_result({base::ErrorCode::kInvalidArgument,
                          "this is not a valid session id: POST /v1/sessions returns one",
                          {}});
      } else if (const auto refusal = refuse_other_cell(exchange, *id)) {
        entry.result = error_result(*refusal);
      }
    }
  }

  kj::Promise<Outcome> run() {
    return unless_held_up(renew(open_entries()))
        .then([this] { return renew_each_alone(); })
        .then([this]() -> kj::Promise<Outcome> {
          if (failure_) return Outcome(*failure_);
          return read_holds(0);
        });
  }

 private:
  struct Entry {
    SessionId id;
    bool is_renewed = false;
    uint32_t hold_count = 0;
    std::string result = {};  // as JSON; empty: not known yet
  };

  std::vector<Entry*> open_entries() {
    std::vector<Entry*> open;
    for (Entry& entry : entries_) {
      if (!entry.is_renewed && entry.result.empty()) open.push_back(&entry);
    }
    return open;
  }

  // Omits the client ID, which only leases that are bound to a client need. HTTP leases never are.
  kj::Promise<void> renew(std::vector<Entry*> asked) {
    const auto count = static_cast<unsigned>(asked.size());
    auto request = cell_.renewRequest(capnp::MessageSize{uint64_t{16} + count, 0});
    auto leases = request.initLeases(count);
    for (unsigned i = 0; i < count; ++i) leases.set(i, asked[i]->id.lease.value);
    return request.send().then([this, asked = std::move(asked)](auto&& results) {
      if (results.hasError()) {
        failure_ = rpc::read_error(results.getError());
        return;
      }
      const auto alive = results.getAlive();
      const auto holds = results.getHolds();
      for (unsigned i = 0; i < asked.size() && i < alive.size(); ++i) {
        Entry& entry = *asked[i];
        if (alive[i]) {
          entry.is_renewed = true;
          if (i < holds.size()) entry.hold_count = holds[i];
        } else if (!results.hasRefusal()) {
          entry.result = error_result(locks::lease_not_found(entry.id.lease));
        } else if (asked.size() == 1) {  // with several leases, a refusal doesn't say which
          entry.result = error_result(rpc::read_error(results.getRefusal()));
        }
      }
    });
  }

  kj::Promise<void> renew_each_alone() {
    if (failure_) return kj::READY_NOW;
    kj::Vector<kj::Promise<void>> calls;
    for (Entry* entry : open_entries()) calls.add(renew({entry}).eagerlyEvaluate(nullptr));
    if (calls.empty()) return kj::READY_NOW;
    return unless_held_up(kj::joinPromises(calls.releaseAsArray()));
  }

  // G11: waits for `sent`, but stops waiting if it is blocked on a disk write, so that it doesn't
  // delay the other sessions. That happens if one of its leases is expiring (L3) or has a
  // checkpoint (L5). The leader confirms calls in order, so if a later, empty renewal finishes
  // first, `sent` is waiting for a disk and not for the network.
  kj::Promise<void> unless_held_up(kj::Promise<void> sent) {
    return sent.exclusiveJoin(
        renew({}).then([this] { return exchange_.timer().afterDelay(kWaitForDisks); }));
  }

  kj::Promise<Outcome> read_holds(size_t next) {
    std::vector<Entry*> group;
    kj::Vector<kj::Promise<LeaseResponse>> reads;
    for (size_t holds = 0; next < entries_.size() && holds < kHoldsReadAtOnce && !is_full();) {
      Entry& entry = entries_[next++];
      if (!entry.is_renewed) continue;
      holds += entry.hold_count;
      group.push_back(&entry);
      reads.add(read_own_lease(cell_, entry.id.lease));
    }
    if (group.empty()) return Outcome(written());
    return kj::joinPromises(reads.releaseAsArray())
        .then([this, group, next](kj::Array<LeaseResponse>&& leases) {
          size_t bytes = result_bytes_;
          for (const auto& lease : leases)
            bytes += lease.totalSize().wordCount * sizeof(capnp::word);
          return exchange_.write_result(bytes, [this, group, next, leases = kj::mv(leases)] {
            for (size_t i = 0; i < group.size() && !is_full(); ++i) conclude(*group[i], leases[i]);
            return read_holds(next);
          });
        });
  }

  void conclude(Entry& entry, const LeaseResponse& read) {
    if (read.hasError()) {
      entry.result = error_result(rpc::read_error(read.getError()));
    } else {
      rpc::JsonWriter out;
      write_renewal(out.begin_object(), entry.id, read_lease_holds(read.getLease()));
      entry.result = out.end_object().take();
    }
    result_bytes_ += entry.result.size();
  }

  bool is_full() const { return result_bytes_ >= kMaxRenewalResultBytes; }

  static base::Error why_without_result(const Entry& entry) {
    return unavailable(entry.is_renewed
                           ? "the response is too large to include this session's locks: "
                             "renew it in another request"
                           : "this renewal is waiting for a disk write in the cell: retry it");
  }

  Answer written() const {
    std::string body = R"({"results":[)";
    for (const Entry& entry : entries_) {
      if (&entry != entries_.data()) body += ',';
      body += entry.result.empty() ? error_result(why_without_result(entry)) : entry.result;
    }
    return {200, std::move(body) + "]}\n", "application/json"};
  }

  Exchange& exchange_;
  wire::Cell::Client& cell_;
  std::vector<Entry> entries_;
  std::optional<base::Error> failure_;  // an error that fails the whole attempt
  size_t result_bytes_ = 0;
};

}  // namespace

kj::Promise<Outcome> post_renewals(Exchange& exchange) {
  const rpc::JsonValue json = body_of(exchange);
  const rpc::JsonPlace body(json, "the body");
  body.allow_fields({"sessions"});
  const rpc::JsonPlace sessions = body.required("sessions");
  std::vector<std::optional<SessionId>> ids;
  for (const rpc::JsonPlace& item : sessions.items()) ids.push_back(SessionId::parse(item.text()));
  if (ids.size() > kMaxRenewedSessions) {
    sessions.must_be(fmt::format("a list of at most {} sessions", kMaxRenewedSessions));
  }
  exchange.expect_calls(ids.size());
  return exchange.ask(Exchange::Whom::kLeader, renewal_wait_ms(exchange),
                      [&exchange, ids = std::move(ids)](wire::Cell::Client& cell) {
                        auto renewals = kj::heap<Renewals>(exchange, cell, ids);
                        auto outcome = renewals->run();
                        return outcome.attach(kj::mv(renewals));
                      });
}

}  // namespace holdfast::daemon::http
