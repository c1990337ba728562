#include "daemon/http/sessions.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "daemon/http/changes.h"
#include "daemon/http/query.h"
#include "lockcore/base/error_text.h"
#include "lockcore/base/lease_text.h"
#include "lockcore/base/limits.h"
#include "lockcore/locks/refusal.h"
#include "rpc/loop/boottime.h"
#include "rpc/results/from_wire.h"
#include "rpc/results/to_json.h"
#include "rpc/typed_text.h"
#include "rpc/wire/convert.h"

namespace holdfast::daemon::http {
namespace {

using base::ErrorCode;
using locks::Refusal;
using CommandResponse = capnp::Response<wire::ClientRecord::CommandResults>;

// Without a size hint, Cap'n Proto would zero 8 KiB for every request.
constexpr capnp::MessageSize kSmallRequest{16, 0};
// A client record is kept while it has a lease, and for this long afterwards.
constexpr uint64_t kRecordTtlMs = 60'000;
constexpr auto kLookForWaitEvery = 50 * kj::MILLISECONDS;
// Part of the protocol: the Go, Node and Java clients match this prefix of the message.
constexpr std::string_view kOtherCellPrefix = "the session belongs to cell ";

// G4: how long a client may rely on a renewal. This is less than the TTL, because the client's
// monotonic clock may drift, and NTP may slew it.
constexpr uint64_t valid_for_ms(uint64_t ttl_ms) {
  return ttl_ms * (1000 - 2 * base::kDriftPerMille - rpc::kMaxSlewPerMille) / 1000;
}

SessionId session_of(const Exchange& exchange) {
  const std::string_view rest =
      std::string_view(exchange.request().path).substr(kSessionsPath.size());
  const std::optional<SessionId> id = SessionId::parse(rest.substr(0, rest.find('/')));
  if (!id) throw BadQuery("the path has no valid session id: POST /v1/sessions returns one");
  return *id;
}

// A7: the error that replaces unknownClient when the caller doesn't own the session's client.
base::Error of_another_name() {
  return {
      ErrorCode::kPermissionDenied, "the session belongs to another authenticated identity", {}};
}

// Rewords an error for HTTP clients. The state machine's messages are stored and can't change (M1).
std::string why_not_granted(const base::Error& error) {
  if (error.code == ErrorCode::kDeadlock) return error.message;
  const std::string lock = base::error_detail(error, "lock");
  if (error.code == ErrorCode::kLockDelay) {
    return fmt::format(
        "lock \"{}\" is unavailable for another {} ms, because its last "
        "holder lost it and may still be writing (lock-delay)",
        lock, base::error_detail(error, "remainingMs"));
  }
  if (const std::string reason = base::error_detail(error, "reason"); !reason.empty()) {
    return fmt::format("lock \"{}\" can't be granted while the prefix \"{}\" is drained: {}", lock,
                       base::error_detail(error, "drain"), reason);
  }
  return fmt::format("lock \"{}\" can't be granted without waiting", lock);
}

base::Error unfitting_answer() {
  return {ErrorCode::kInternal, "the cell's response doesn't match the request", {}};
}

// -- single calls ---------------------------------------------------------------------------------

auto command_request(UpstreamCell& cell, const locks::Command& command) {
  const capnp::MessageSize size{locks::command_bytes(command) / sizeof(capnp::word), 0};
  auto request = cell.record_of(command.op.client).commandRequest(size);
  locks::codec::fill_command(command, request.initCommand());
  return request;
}

kj::Promise<locks::Answer> send_command(UpstreamCell& cell, const locks::Command& command) {
  return command_request(cell, command).send().then([](CommandResponse&& results) {
    return rpc::read_answer(results.getAnswer());
  });
}

// -- opening --------------------------------------------------------------------------------------

base::Owner default_owner(const Exchange& exchange) {
  const std::string& peer = exchange.peer();
  base::Owner owner{.host = peer.substr(0, peer.starts_with("unix:") ? 4 : peer.rfind(':')),
                    .program = exchange.request().user_agent.substr(0, base::kMaxOwnerFieldBytes)};
  if (!locks::is_utf8(owner.program)) {
    std::ranges::replace_if(
        owner.program, [](char byte) { return static_cast<uint8_t>(byte) >= 0x80; }, '?');
  }
  return owner;
}

struct Opening {
  Exchange& exchange;
  const locks::OpenLease open;
  base::ClientId client = {};  // kept across retries, so that they don't open a second lease
  bool takes_ticket = true;

  kj::Promise<Outcome> attempt(UpstreamCell& cell) {
    if (client) {
      return send_command(cell, opening_command(client, open))
          .then([this, &cell](locks::Answer&& answer) -> kj::Promise<Outcome> {
            const auto* error = std::get_if<base::Error>(&answer);
            const bool is_unknown = error != nullptr && error->code == ErrorCode::kUnknownClient;
            if (!is_unknown || !std::exchange(takes_ticket, false)) return conclude(answer);
            client = {};  // the ticket was valid only under the leader that issued it
            return attempt(cell);
          });
    }
    auto request = cell.capability.registerRequest(kSmallRequest);
    request.setTtlMs(kRecordTtlMs);
    request.setTakesTicket(takes_ticket);
    return request.send().then([this, &cell](auto&& results) -> kj::Promise<Outcome> {
      const locks::Answer answer = rpc::read_answer(results.getAnswer());
      const auto* registered = std::get_if<locks::ClientRegistered>(&answer);
      if (registered == nullptr) return conclude(answer);
      client = registered->client;
      return attempt(cell);
    });
  }

  Outcome conclude(const locks::Answer& answer) const {
    if (const auto* error = std::get_if<base::Error>(&answer)) return *error;
    const auto* opened = std::get_if<locks::LeaseOpened>(&answer);
    if (opened == nullptr) return unfitting_answer();
    const SessionId id{exchange.service().view().cell, client, opened->lease, opened->ttl_ms};
    if (id.cell == 0) return unavailable("this node has not joined a cell yet");
    rpc::JsonWriter out;
    out.begin_object().text("session", id.text()).text("lease", base::lease_text(id.lease));
    out.count("ttlMs", id.ttl_ms).count("validForMs", valid_for_ms(id.ttl_ms));
    return json_answer(out, 201);
  }
};

// -- response fields ------------------------------------------------------------------------------

void write_grants(rpc::JsonWriter& out, const locks::Acquire& asked,
                  const locks::Granted& granted) {
  out.begin_array("granted");
  for (size_t i = 0; i < asked.locks.size(); ++i) {
    out.begin_object().text("lock", asked.locks[i].name).large("token", granted.tokens[i].value);
    if (i < granted.permit_numbers.size())
      rpc::write_permit_numbers(out, granted.permit_numbers[i]);
    out.end_object();
  }
  out.end_array();
}

// Restores the keys and values that the client sent, which the stored response omits.
TxnResult txn_result(const locks::Txn& asked, const locks::TxnDone& done) {
  using Kind = locks::OpResult::Kind;
  const std::vector<locks::TxnOp>& operations = done.succeeded ? asked.then : asked.orelse;
  TxnResult result{done.succeeded, done.revision.value, {}};
  for (size_t i = 0; i < operations.size(); ++i) {
    auto [kind, row] = done.results[i];
    if (kind == Kind::kStored && row.key.empty()) row.key = operations[i].key;
    if (kind == Kind::kStored) row.value = operations[i].value;
    TxnOpResult& each = result.results.emplace_back();
    each.kind = static_cast<TxnOp::Kind>(operations[i].kind);
    each.removed = kind == Kind::kDeleted;
    if (kind == Kind::kStored || kind == Kind::kFound) each.pair = rpc::key_info(std::move(row));
  }
  return result;
}

// Whether the response has the shape that the command expects. It may not if two different requests
// with the same seq have the same hash, and so share one stored response.
bool answer_fits(const locks::Body& body, const locks::Answer& answer) {
  if (const auto* acquire = std::get_if<locks::Acquire>(&body)) {
    const auto* granted = std::get_if<locks::Granted>(&answer);
    return granted != nullptr && granted->tokens.size() == acquire->locks.size();
  }
  if (const auto* txn = std::get_if<locks::Txn>(&body)) {
    const auto* done = std::get_if<locks::TxnDone>(&answer);
    return done != nullptr &&
           done->results.size() == (done->succeeded ? txn->then : txn->orelse).size();
  }
  return std::holds_alternative<locks::Release>(body)
             ? std::holds_alternative<locks::Done>(answer)
             : std::holds_alternative<locks::WaitCancelled>(answer);
}

// -- a POST to a session --------------------------------------------------------------------------

// Renews the session, executes the change if there is one, and then reads the session's holds.
class SessionCall {
 public:
  SessionCall(Exchange& exchange, const SessionId& session, std::optional<Change> change,
              BatchRoom* batch)
      : exchange_(exchange),
        session_(session),
        change_(std::move(change)),
        batch_(batch),
        wait_until_(exchange.timer().now() + wait_ms() * kj::MILLISECONDS) {}

  int64_t wait_ms() const { return change_ ? change_->wait_ms : 0; }

  kj::Promise<Outcome> attempt(UpstreamCell& cell) {
    if (auto refusal = refuse_other_cell(exchange_, session_)) return Outcome(*refusal);
    answer_.reset();
    is_lease_shown_ = false;
    auto renewal = send_renewal(cell);
    std::optional<kj::Promise<CommandResponse>> sent;
    if (change_ && !must_wait_for_renewal()) {
      sent = send_change(cell);
    } else if (may_go_early(cell)) {
      went_early_ = true;
      sent = send_change(cell, /*is_early=*/true);
    }
    return renewal.then([this, &cell,
                         sent = kj::mv(sent)](Refusal&& refusal) mutable -> kj::Promise<Outcome> {
      if (refusal && refusal->code == ErrorCode::kPermissionDenied && body_as<locks::Release>()) {
        return renew_after_release(cell, kj::mv(*sent));
      }
      if (refusal) return Outcome(*refusal);
      if (!change_) return read_holds(cell);
      return await(cell, sent ? kj::mv(*sent) : send_change(cell));
    });
  }

 private:
  template <class Body>
  const Body* body_as() const {
    return change_ ? std::get_if<Body>(&change_->command.body) : nullptr;
  }

  // Whether the change may be sent only after the renewal has succeeded. Usually both are sent at
  // once, since a command that names an expired lease fails anyway. A transaction need not name the
  // lease, so it waits. With access rules, every change but a release waits: the rules block the
  // renewal of a live lease that has a forbidden hold (A8), and apply() doesn't check for that.
  bool must_wait_for_renewal() const {
    if (body_as<locks::Release>()) return false;
    return body_as<locks::Txn>() || exchange_.service().view().has_rules;
  }

  // An early acquire (A8) is sent along with the renewal even under access rules, because the
  // leader then checks the lease's holds itself. Only the first attempt is early, in case the
  // leader drops it, and only if this node is the leader: another node may not know `isEarly`.
  bool may_go_early(const UpstreamCell& cell) const {
    return body_as<locks::Acquire>() && !went_early_ && cell.is_local &&
           exchange_.service().view().takes_early_acquires;
  }

  kj::Promise<Refusal> send_renewal(wire::Cell::Client& cell) {
    auto request = cell.renewRequest(kSmallRequest);
    request.initLeases(1).set(0, session_.lease.value);
    request.setClient(session_.client.value);
    return request.send().then([this](auto&& results) -> Refusal {
      if (results.hasError()) return rpc::read_error(results.getError());
      if (results.hasRefusal()) return rpc::read_error(results.getRefusal());
      if (results.getHolds().size() == 1) hold_count_ = results.getHolds()[0];
      if (results.getAlive().size() == 1 && results.getAlive()[0]) return std::nullopt;
      return locks::lease_not_found(session_.lease);
    });
  }

  kj::Promise<CommandResponse> send_change(UpstreamCell& cell, bool is_early = false) const {
    auto request = command_request(cell, change_->command);
    request.setShowLease(session_.lease.value);
    request.setReturnsQueued(batch_ != nullptr && wait_ms() != 0);
    request.setIsEarly(is_early);
    return request.send();
  }

  kj::Promise<LeaseResponse> read_lease(UpstreamCell& cell) const {
    return read_own_lease(cell, session_, /*has_priority=*/batch_ == nullptr);
  }

  // Reserves space in the batch's response for this session's holds. Returns false if it is full.
  bool take_room() {
    if (batch_ == nullptr || has_room_) return true;
    if (batch_->holds >= BatchRoom::kMaxHolds) return false;
    batch_->holds += hold_count_;
    return has_room_ = true;
  }

  // A8: a forbidden hold made the renewal fail. The release may remove that hold, so renew again.
  kj::Promise<Outcome> renew_after_release(UpstreamCell& cell, kj::Promise<CommandResponse> sent) {
    return sent
        .then([this, &cell](CommandResponse&& results) {
          answer_ = rpc::read_answer(results.getAnswer());
          return send_renewal(cell);
        })
        .then([this, &cell](Refusal&& again) -> kj::Promise<Outcome> {
          if (again) return Outcome(*again);
          return read_holds(cell);
        });
  }

  kj::Promise<Outcome> await(UpstreamCell& cell, kj::Promise<CommandResponse> sent) {
    auto settled = sent.then([this](CommandResponse&& results) {
      if (!results.getQueued()) answer_ = rpc::read_answer(results.getAnswer());
      is_lease_shown_ = results.hasLease();
      if (is_lease_shown_) lease_ = rpc::lease_info(results.getLease());
    });
    if (wait_ms() != 0) settled = settled.exclusiveJoin(when_queued(cell, wait_until_));
    return settled.then([this, &cell] { return read_holds(cell); });
  }

  // Resolves at `at`, or later once the acquire is really queued, which a slow disk can delay.
  kj::Promise<void> when_queued(UpstreamCell& cell, kj::TimePoint at) {
    return exchange_.timer().atTime(at).then([this, &cell]() -> kj::Promise<void> {
      if (!take_room()) return kj::READY_NOW;  // read_holds() reports the error
      return read_lease(cell).then([this, &cell](LeaseResponse&& read) -> kj::Promise<void> {
        if (read.hasError() || read.getLease().getWaits() != 0) return kj::READY_NOW;
        return when_queued(cell, exchange_.timer().now() + kLookForWaitEvery);
      });
    });
  }

  Refusal refusal_of_change() const {
    if (!answer_) return std::nullopt;
    const auto* error = std::get_if<base::Error>(&*answer_);
    if (error == nullptr) {
      return answer_fits(change_->command.body, *answer_) ? Refusal() : unfitting_answer();
    }
    if (error->code == ErrorCode::kUnknownClient) return of_another_name();  // its lease exists
    if (error->code == ErrorCode::kWouldBlock || error->code == ErrorCode::kLockDelay ||
        error->code == ErrorCode::kDeadlock) {
      return base::Error{error->code,
                         fmt::format("{}; resending seq {} returns this same response, so a new "
                                     "attempt needs a higher seq",
                                     why_not_granted(*error), change_->seq),
                         error->detail};
    }
    if (error->code != ErrorCode::kCancelled) return *error;
    return base::Error{ErrorCode::kCancelled,
                       fmt::format("seq {} was cancelled or superseded by a higher seq, so this "
                                   "request has no further effect",
                                   change_->seq),
                       {}};
  }

  // A put that names some other, expired lease fails with leaseNotFound. Report that as a conflict,
  // because its usual status, 410, would tell the client that its own session has ended.
  kj::Promise<Outcome> refuse_change(UpstreamCell& cell, const base::Error& refusal) {
    if (refusal.code != ErrorCode::kLeaseNotFound || !body_as<locks::Txn>())
      return Outcome(refusal);
    return read_own_lease(cell, session_).then([refusal](LeaseResponse&& read) -> Outcome {
      if (read.hasError()) return rpc::read_error(read.getError());
      return base::Error{ErrorCode::kConflict,
                         "a put refers to a lease other than the session's, and " + refusal.message,
                         refusal.detail};
    });
  }

  kj::Promise<Outcome> read_holds(UpstreamCell& cell) {
    if (auto refusal = refusal_of_change()) return refuse_change(cell, *refusal);
    const size_t own_bytes = exchange_.bytes() + (answer_ ? locks::answer_bytes(*answer_) : 0);
    if (is_lease_shown_) {
      return exchange_.in_turn(own_bytes, [this, &cell] { return check_grants(cell, 0); });
    }
    // Return an Answer rather than an Error, which Exchange::ask() would retry.
    if (!take_room()) return Outcome(error_answer(BatchRoom::refusal()));
    return read_lease(cell).then([this, &cell, own_bytes](LeaseResponse&& read) {
      const size_t bytes = own_bytes + read.totalSize().wordCount * sizeof(capnp::word);
      return exchange_.in_turn(bytes, [this, &cell, read = kj::mv(read)]() -> kj::Promise<Outcome> {
        if (read.hasError()) return Outcome(rpc::read_error(read.getError()));
        lease_ = rpc::lease_info(read.getLease());
        return check_grants(cell, 0);
      });
    });
  }

  // Checks that the grants from index `first` are still held, as a stored response can be old.
  kj::Promise<Outcome> check_grants(UpstreamCell& cell, size_t first) {
    const auto* granted = answer_ ? std::get_if<locks::Granted>(&*answer_) : nullptr;
    for (size_t i = first; granted != nullptr && i < granted->tokens.size(); ++i) {
      const std::pair hold{body_as<locks::Acquire>()->locks[i].name, granted->tokens[i].value};
      if (std::ranges::find(lease_.holds, hold) != lease_.holds.end()) continue;
      if (lease_.holds.size() == lease_.hold_count) return Outcome(hold_is_gone(hold));
      auto request = cell.capability.verifyRequest();  // lease_.holds is truncated
      request.setName(hold.first);
      request.setToken(hold.second);
      return request.send().then([this, &cell, hold, i](auto&& results) -> kj::Promise<Outcome> {
        if (results.hasError()) return Outcome(rpc::read_error(results.getError()));
        if (!results.getValid()) return Outcome(hold_is_gone(hold));
        lease_.holds.push_back(hold);
        return check_grants(cell, i + 1);
      });
    }
    return Outcome(written());
  }

  static base::Error hold_is_gone(const std::pair<std::string, uint64_t>& hold) {
    return {
        ErrorCode::kNotHeld,
        fmt::format("lock \"{}\" was granted with token {}, but has since been released or lost",
                    hold.first, hold.second),
        {{"lock", hold.first}}};
  }

  Answer written() const {
    rpc::JsonWriter out;
    out.begin_object();
    const bool is_queued = change_ && !answer_;
    if (is_queued) {
      rpc::write_error(out, "queued",
                       "the request keeps its place in the queue: send it again, or cancel it", {});
    } else if (const auto* acquire = body_as<locks::Acquire>()) {
      write_grants(out, *acquire, std::get<locks::Granted>(*answer_));
    } else if (const auto* txn = body_as<locks::Txn>()) {
      rpc::write_fields(out, txn_result(*txn, std::get<locks::TxnDone>(*answer_)));
    }
    write_renewal(out, session_, lease_);
    return json_answer(out, is_queued ? 423 : 200);
  }

  Exchange& exchange_;
  const SessionId session_;
  const std::optional<Change> change_;
  BatchRoom* const batch_;  // null if the request is not part of a batch
  const kj::TimePoint wait_until_;
  uint32_t hold_count_ = 0;  // as reported by the renewal
  bool has_room_ = false;
  bool went_early_ = false;
  std::optional<locks::Answer> answer_;  // the change's response in the current attempt
  LeaseInfo lease_;
  bool is_lease_shown_ = false;  // lease_ came with the response, which saves a round trip
};

kj::Promise<Outcome> call_session(Exchange& exchange, const SessionId& session,
                                  std::optional<Change> change, BatchRoom* batch = nullptr) {
  if (auto refusal = change ? locks::validate(change->command) : Refusal())
    return Outcome(*refusal);
  if (batch == nullptr) exchange.make_urgent();  // every response also confirms a renewal
  const int64_t wait_ms = change ? change->wait_ms : renewal_wait_ms(exchange);
  const auto call = std::make_shared<SessionCall>(exchange, session, std::move(change), batch);
  return exchange.ask(Exchange::Whom::kLeader, wait_ms,
                      [call](UpstreamCell& cell) { return call->attempt(cell); });
}

kj::Promise<Outcome> post_change(Exchange& exchange,
                                 Change (*read)(const rpc::JsonPlace&, const SessionId&)) {
  const SessionId session = session_of(exchange);
  return call_session(exchange, session, read({body_of(exchange), "the body"}, session));
}

// -- closing --------------------------------------------------------------------------------------

Outcome gone_unless(const base::Error* error) {
  if (error != nullptr && error->code != ErrorCode::kLeaseNotFound) return *error;
  return Answer{204};
}

kj::Promise<Outcome> attempt_close(UpstreamCell& cell, const SessionId& session) {
  return send_command(cell, closing_command(session))
      .then([&cell, session](locks::Answer&& answer) -> kj::Promise<Outcome> {
        const auto* error = std::get_if<base::Error>(&answer);
        if (error == nullptr || error->code != ErrorCode::kUnknownClient) return gone_unless(error);
        // Either the lease and then the client record have expired, or the client belongs to
        // another identity. In the second case the lease still exists.
        return read_own_lease(cell, session).then([](LeaseResponse&& read) {
          const base::Error why =
              read.hasError() ? rpc::read_error(read.getError()) : of_another_name();
          return gone_unless(&why);
        });
      });
}

}  // namespace

base::Error BatchRoom::refusal() {
  return unavailable(
      "the response is too large to include this session's locks; the outcome "
      "is unknown: send the same change again, outside a batch");
}

kj::Promise<Outcome> change_in_batch(Exchange& exchange, const SessionId& session, Change change,
                                     BatchRoom& room) {
  // The leader responds as soon as an acquire is queued. Only a 0.5 leader needs this timeout.
  change.wait_ms = std::min(change.wait_ms, kShortestWaitMs);
  return call_session(exchange, session, std::move(change), &room);
}

rpc::JsonValue body_of(const Exchange& exchange) {
  const Query none(exchange.request().query, {});
  const std::string& body = exchange.request().body;
  const bool is_empty = body.empty() || body == "[]";  // how PHP and Lua encode an empty object
  return rpc::parse_json(is_empty ? std::string_view("{}") : body, "the body");
}

// Rejects a session of another cell, whose client and lease IDs may be another program's in this
// cell. Clients recognize this error by the prefix of its message (docs/http.md).
Refusal refuse_other_cell(const Exchange& exchange, const SessionId& session) {
  const uint64_t cell = exchange.service().view().cell;
  if (cell == session.cell) return std::nullopt;
  if (cell == 0) return unavailable("this node has not joined a cell yet");
  return base::Error{
      ErrorCode::kLeaseNotFound,
      fmt::format("{}{:016x}, and this is cell {:016x}", kOtherCellPrefix, session.cell, cell),
      {}};
}

kj::Promise<LeaseResponse> read_own_lease(wire::Cell::Client& cell, const SessionId& session,
                                          bool has_priority) {
  auto request = cell.leaseRequest(kSmallRequest);
  request.setId(session.lease.value);
  request.setStale(true);
  request.setLowPriority(!has_priority);
  return request.send();
}

int64_t renewal_wait_ms(const Exchange& exchange) {
  const std::optional<std::string>& header = exchange.request().timeout_ms;
  if (!header) return 0;
  const std::optional<uint64_t> asked_ms = rpc::parse_positive(*header);
  if (!asked_ms) throw BadQuery("the header Holdfast-Timeout-Ms must be a positive integer");
  const auto timeout_ms = std::clamp<uint64_t>(*asked_ms, kRetryForMs, kMaxRenewalTimeoutMs);
  return static_cast<int64_t>(timeout_ms) - kRetryForMs;
}

void write_renewal(rpc::JsonWriter& out, const SessionId& session, const LeaseInfo& lease) {
  // The TTL in the session ID comes from the client, so use the lease's real TTL if it is shorter.
  const auto ttl_ms = std::min(session.ttl_ms, static_cast<uint64_t>(lease.ttl.count()));
  rpc::write_holds(out.count("validForMs", valid_for_ms(ttl_ms)), lease.holds);
  if (lease.holds.size() < lease.hold_count) out.count("holdCount", lease.hold_count);
}

kj::Promise<Outcome> post_session(Exchange& exchange) {
  const auto opening = std::make_shared<Opening>(
      Opening{exchange, read_open({body_of(exchange), "the body"}, default_owner(exchange))});
  return exchange.ask(Exchange::Whom::kLeader, 0,
                      [opening](UpstreamCell& cell) { return opening->attempt(cell); });
}

kj::Promise<Outcome> post_renew(Exchange& exchange) {
  const SessionId session = session_of(exchange);
  rpc::JsonPlace(body_of(exchange), "the body").allow_fields({});
  return call_session(exchange, session, std::nullopt);
}

kj::Promise<Outcome> post_acquire(Exchange& exchange) {
  return post_change(exchange, read_acquire);
}

kj::Promise<Outcome> post_release(Exchange& exchange) {
  return post_change(exchange, read_release);
}

kj::Promise<Outcome> post_cancel(Exchange& exchange) {
  return post_change(exchange, read_cancel);
}

kj::Promise<Outcome> post_txn(Exchange& exchange) {
  return post_change(exchange, read_txn);
}

kj::Promise<Outcome> delete_session(Exchange& exchange) {
  const Query none(exchange.request().query, {});
  const SessionId session = session_of(exchange);
  return exchange.ask(Exchange::Whom::kLeader, 0,
                      [&exchange, session](UpstreamCell& cell) -> kj::Promise<Outcome> {
                        if (auto other = refuse_other_cell(exchange, session))
                          return Outcome(*other);
                        return attempt_close(cell, session);
                      });
}

}  // namespace holdfast::daemon::http
