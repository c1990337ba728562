#include "daemon/http/reads.h"

#include <fmt/format.h>

#include <algorithm>
#include <memory>
#include <utility>

#include "daemon/http/query.h"
#include "lockcore/base/lease_text.h"
#include "lockcore/base/limits.h"
#include "rpc/results/from_wire.h"
#include "rpc/results/to_json.h"
#include "rpc/wire/convert.h"

namespace holdfast::daemon::http {
namespace {

using rpc::JsonWriter;
using Whom = Exchange::Whom;
// If set, this response replaces the JSON object that was being written.
using Instead = std::optional<Answer>;

constexpr uint64_t kLongestEventWaitMs = 60'000;

struct ReadPlan {
  bool stale = false;
  Whom whom = Whom::kLeader;  // ignored for a stale read, which this node serves
  int64_t wait_ms = 0;
};

// Performs a read. prepare(cell) builds the RPC request, and write(out, results) writes the JSON.
template <class Prepare, class Write>
kj::Promise<Outcome> read_from_cell(Exchange& exchange, ReadPlan plan, Prepare prepare,
                                    Write write) {
  struct Result {
    size_t bytes = 0;
    Exchange::Work write;
  };
  const auto result = std::make_shared<Result>();
  const auto attempt = [&exchange, plan, prepare, write, result](wire::Cell::Client& cell) {
    return prepare(cell).send().then([&exchange, plan, write, result](auto&& results) {
      if constexpr (requires { results.hasError(); }) {
        if (results.hasError()) return Outcome(rpc::read_error(results.getError()));
      }
      const uint64_t age_ms = exchange.service().state_age_ms();
      result->bytes = results.totalSize().wordCount * sizeof(capnp::word);
      result->write = [plan, write, age_ms, results = kj::mv(results)]() -> kj::Promise<Outcome> {
        JsonWriter out;
        if (Instead other = write(out.begin_object(), results)) return Outcome(*other);
        if (plan.stale) out.count("ageMs", age_ms);
        return Outcome(json_answer(out));
      };
      return Outcome(Answer{});
    });
  };
  // A distant follower needs extra round trips: to connect to the leader, or, if it serves the read
  // itself, to ask again after it has lost contact with the leader for a moment.
  const ClientService& service = exchange.service();
  const int64_t distance_ms = plan.stale ? 0 : service.connect_ms(service.view().leader);
  const Whom whom = plan.stale ? Whom::kThisNode : plan.whom;
  auto asked = exchange.ask(whom, plan.wait_ms + distance_ms, attempt);
  // Waiting for a slow client doesn't count toward the cell's timeout.
  return asked.then([&exchange, result](Outcome&& outcome) -> kj::Promise<Outcome> {
    if (std::holds_alternative<base::Error>(outcome)) return kj::mv(outcome);
    return exchange.write_result(result->bytes, kj::mv(result->write));
  });
}

template <class List, class Convert>
Instead write_page(JsonWriter& out, List list, bool more, Convert convert) {
  out.begin_array("items");
  for (const auto item : list) rpc::write_object(out, {}, convert(item));
  out.end_array().flag("more", more);
  return std::nullopt;
}

// A leader of release 0.9.0 sends no version.
void write_rules_version(JsonWriter& out, uint64_t version) {
  if (version != 0) out.large("rulesVersion", version);
}

uint32_t limit_in(const Query& query) {
  const uint64_t most = base::kMaxListedRows;
  return static_cast<uint32_t>(std::min(query.number("limit", 1).value_or(most), most));
}

std::string required_name(const Query& query) {
  std::string name = query.required("name");
  if (auto refusal = locks::validate_name(name)) {
    Query::must_be("name", "a valid name: " + refusal->message);
  }
  return name;
}

struct Listing {
  explicit Listing(const Exchange& exchange)
      : Listing(Query(exchange.request().query, {"prefix", "after", "limit", "stale"})) {}
  explicit Listing(const Query& query) {
    prefix = query.text("prefix").value_or("");
    after = query.text("after").value_or("");
    limit = limit_in(query);
    stale = query.flag("stale");
  }

  template <class Call>
  Call fill(Call call) const {
    call.setPrefix(locks::codec::text(prefix));
    call.setAfter(locks::codec::text(after));
    call.setLimit(limit);
    call.setStale(stale);
    return call;
  }

  std::string prefix, after;
  uint32_t limit = 0;
  bool stale = false;
};

struct Lookup {
  explicit Lookup(const Exchange& exchange) {
    const Query query(exchange.request().query, {"name", "stale"});
    name = required_name(query);
    stale = query.flag("stale");
  }

  template <class Call>
  Call fill(Call call) const {
    call.setName(name);
    call.setStale(stale);
    return call;
  }

  std::string name;
  bool stale = false;
};

KeyValue key_in(wire::KeyValue::Reader pair) {
  return rpc::key_info(rpc::read_key(pair));
}

// The console asks for no values, since they may be secrets.
bool wants_key_values(const Query& query) {
  return !query.text("keyValues") || query.flag("keyValues");
}

KeyValue key_without_value(wire::KeyValue::Reader pair) {
  KeyValue key = key_in(pair);
  key.value.clear();
  return key;
}

Event event_without_key_value(wire::Event::Reader from) {
  Event event = rpc::event_info(from);
  if (static_cast<base::EventType>(from.getType()) == base::EventType::kPut) event.value.clear();
  return event;
}

// Writes one page of policies, sorted by name. Policies that share a name are never split across
// pages, because the next request continues after that name and would skip the rest.
Instead write_policies(JsonWriter& out, wire::Cell::PoliciesResults::Reader results,
                       const std::optional<std::string>& after, size_t limit) {
  std::multimap<std::string, std::pair<wire::PolicyInfo::Reader, bool>> by_name;
  for (const auto each : results.getPolicies()) by_name.insert({each.getName(), {each, false}});
  for (const auto each : results.getCapacities()) by_name.insert({each.getName(), {each, true}});
  auto next = after ? by_name.upper_bound(*after) : by_name.begin();
  out.begin_array("items");
  for (size_t count = 0; next != by_name.end(); ++next, ++count) {
    if (count >= limit && next->first != std::prev(next)->first) break;
    const auto [policy, is_capacity] = next->second;
    out.begin_object();
    if (is_capacity) {
      rpc::write_fields(out.text("kind", "capacity"), rpc::capacity_info(policy));
    } else if (policy.getKind() == wire::PolicyKind::DRAIN) {
      rpc::write_fields(out.text("kind", "drain"), rpc::drain_info(policy));
    } else {
      rpc::write_fields(out.text("kind", "quota"), rpc::quota_info(policy));
    }
    out.end_object();
  }
  out.end_array().flag("more", next != by_name.end());
  return std::nullopt;
}

}  // namespace

kj::Promise<Outcome> get_whoami(Exchange& exchange) {
  const Query query(exchange.request().query, {"stale"});
  return read_from_cell(
      exchange, {query.flag("stale"), Whom::kThisNode},
      [](wire::Cell::Client& cell) { return cell.whoamiRequest(); },
      [](JsonWriter& out, wire::Cell::WhoamiResults::Reader results) {
        rpc::write_fields(out, rpc::identity_info(results));
        return Instead();
      });
}

kj::Promise<Outcome> get_policies(Exchange& exchange) {
  const Query query(exchange.request().query, {"after", "limit", "stale"});
  const bool stale = query.flag("stale");
  return read_from_cell(
      exchange, {stale},
      [stale](wire::Cell::Client& cell) {
        auto call = cell.policiesRequest();
        call.setStale(stale);
        return call;
      },
      [after = query.text("after"), limit = limit_in(query)](JsonWriter& out, const auto& results) {
        return write_policies(out, results, after, limit);
      });
}

kj::Promise<Outcome> get_leases(Exchange& exchange) {
  const Query query(exchange.request().query, {"after", "limit", "stale"});
  const bool stale = query.flag("stale");
  const std::string last = query.text("after").value_or("");
  const auto after = last.empty() || last == "0" ? base::LeaseId{} : base::parse_lease(last);
  if (!after) Query::must_be("after", "the id of a lease, in hexadecimal");
  return read_from_cell(
      exchange, {stale},
      [stale, after = *after, limit = limit_in(query)](wire::Cell::Client& cell) {
        auto call = cell.leasesRequest();
        call.setAfter(after.value);
        call.setLimit(limit);
        call.setStale(stale);
        return call;
      },
      [](JsonWriter& out, const auto& results) {
        return write_page(out, results.getLeases(), results.getMore(), rpc::lease_info);
      });
}

kj::Promise<Outcome> get_waits(Exchange& exchange) {
  const Listing listing(exchange);
  return read_from_cell(
      exchange, {listing.stale},
      [listing](wire::Cell::Client& cell) { return listing.fill(cell.waitsRequest()); },
      [](JsonWriter& out, const auto& results) {
        return write_page(out, results.getLocks(), results.getMore(), rpc::lock_info);
      });
}

kj::Promise<Outcome> get_locks(Exchange& exchange) {
  const Listing listing(exchange);
  return read_from_cell(
      exchange, {listing.stale},
      [listing](wire::Cell::Client& cell) { return listing.fill(cell.locksRequest()); },
      [](JsonWriter& out, const auto& results) {
        return write_page(out, results.getLocks(), results.getMore(), rpc::lock_info);
      });
}

kj::Promise<Outcome> get_lock(Exchange& exchange) {
  const Lookup lookup(exchange);
  return read_from_cell(
      exchange, {lookup.stale},
      [lookup](wire::Cell::Client& cell) { return lookup.fill(cell.describeRequest()); },
      [](JsonWriter& out, const auto& results) {
        rpc::write_fields(out, rpc::lock_info(results.getLock()));
        return Instead();
      });
}

kj::Promise<Outcome> get_why(Exchange& exchange) {
  const Lookup lookup(exchange);
  return read_from_cell(
      exchange, {lookup.stale},
      [lookup](wire::Cell::Client& cell) { return lookup.fill(cell.whyRequest()); },
      [name = lookup.name](JsonWriter& out, const auto& results) {
        rpc::write_fields(out, rpc::why_info(results, name));
        return Instead();
      });
}

// This route offers no stale read, which could confirm the token of a former holder.
kj::Promise<Outcome> get_verify(Exchange& exchange) {
  const Query query(exchange.request().query, {"name", "token"});
  const std::string name = required_name(query);
  const uint64_t token = query.number("token", 1).value_or(0);
  if (token == 0) Query::must_be("token", "given");
  return read_from_cell(
      exchange, {},
      [name, token](wire::Cell::Client& cell) {
        auto call = cell.verifyRequest();
        call.setName(name);
        call.setToken(token);
        return call;
      },
      [name, token](JsonWriter& out, const auto& results) -> Instead {
        out.text("lock", name).flag("valid", true);
        if (results.getValid()) return std::nullopt;
        const std::string why = fmt::format("token {} doesn't hold lock \"{}\"", token, name);
        return error_answer({base::ErrorCode::kNotHeld, why, {{"lock", name}}});
      });
}

// Any node can read keys linearizably, so this node serves them and takes load off the leader.
kj::Promise<Outcome> get_keys(Exchange& exchange) {
  const Query query(exchange.request().query, {"prefix", "after", "limit", "stale", "keyValues"});
  const Listing listing(query);
  const auto convert = wants_key_values(query) ? key_in : key_without_value;
  return read_from_cell(
      exchange, {listing.stale, Whom::kThisNode},
      [listing](wire::Cell::Client& cell) { return listing.fill(cell.keysRequest()); },
      [convert](JsonWriter& out, const auto& results) {
        out.large("revision", results.getRevision());
        write_rules_version(out, results.getRulesVersion());
        return write_page(out, results.getKeys(), results.getMore(), convert);
      });
}

kj::Promise<Outcome> get_key(Exchange& exchange) {
  const Lookup lookup(exchange);
  return read_from_cell(
      exchange, {lookup.stale, Whom::kThisNode},
      [lookup](wire::Cell::Client& cell) {
        auto call = cell.getRequest();
        call.setKey(lookup.name);
        call.setStale(lookup.stale);
        return call;
      },
      [name = lookup.name](JsonWriter& out, const auto& results) -> Instead {
        if (!results.getFound()) {
          return error_answer(404, "notFound", "there is no key \"" + name + "\"");
        }
        rpc::write_fields(out, key_in(results.getPair()));
        return std::nullopt;
      });
}

kj::Promise<Outcome> get_events(Exchange& exchange) {
  const Query query(exchange.request().query,
                    {"prefix", "name", "after", "limit", "waitMs", "stale", "keyValues"});
  const bool exact = query.text("name").has_value();
  if (exact && query.text("prefix")) Query::must_be("prefix", "omitted if \"name\" is given");
  const auto wait_ms =
      static_cast<int64_t>(std::min(query.number("waitMs").value_or(0), kLongestEventWaitMs));
  const bool stale = query.flag("stale");
  const auto convert = wants_key_values(query) ? rpc::event_info : event_without_key_value;
  kj::Timer& timer = exchange.timer();
  return read_from_cell(
      exchange, {stale, Whom::kLeader, wait_ms},
      [&timer, stale, exact, is_watch = wait_ms > 0,
       name = exact ? required_name(query) : query.text("prefix").value_or(""),
       after = query.number("after").value_or(0), limit = limit_in(query),
       until = exchange.began() + wait_ms * kj::MILLISECONDS](wire::Cell::Client& cell) {
        auto call = cell.eventsRequest();
        call.setName(locks::codec::text(name));
        call.setExact(exact);
        call.setIsWatch(is_watch);
        call.setAfter(after);
        call.setLimit(limit);
        const int64_t left_ms = (until - timer.now()) / kj::MILLISECONDS;
        call.setWaitMs(static_cast<uint32_t>(std::max<int64_t>(left_ms, 0)));
        call.setStale(stale);
        return call;
      },
      [convert](JsonWriter& out, const auto& results) {
        const bool more = results.getUpto() < results.getRevision();
        out.large("upto", results.getUpto());
        write_rules_version(out, results.getRulesVersion());
        return write_page(out, results.getEvents(), more, convert);
      });
}

}  // namespace holdfast::daemon::http
