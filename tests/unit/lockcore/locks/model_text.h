// How the simple model tells of outcomes and of what is held: in texts that can be compared.
#pragma once

#include <algorithm>
#include <string>
#include <variant>
#include <vector>

#include "lockcore/base/state_rows.h"
#include "lockcore/locks/command.h"

namespace holdfast::locks {

struct ModelText {
  static constexpr const char* kAnyName = "?";  // the model doesn't say what a refusal was about

  // What a revision came about by: one of these for each, but for those that became a client's id.
  struct Event {
    uint64_t revision;
    base::EventType type;
    std::string name;  // of the lock or key
    uint64_t lease, token;
    std::string value;
    std::vector<uint32_t> permit_numbers = {};
    std::string writer = {};  // of a key's event: the proven name of its owner
    bool operator==(const Event&) const = default;
  };
  static Event event_of(const base::EventRow& row) {
    Event event{row.revision.value, row.type,  row.name,          row.lease.value,
                row.token.value,    row.value, row.permit_numbers};
    if (row.type == base::EventType::kPut || row.type == base::EventType::kDelete) {
      event.writer = row.owner == nullptr ? base::Principal().name : row.owner->proven.name;
    }
    return event;
  }

  // All that the model knows too, one line each, in order.
  static std::vector<std::string> lines_of(const base::StateRows& rows) {
    std::vector<std::string> lines = {number("revision", rows.meta.revision.value)};
    const auto claim = [](const auto& row) {
      return std::to_string(row.lease.value) + "/" + std::to_string(row.holder.value) + " as " +
             base::mode_name(row.mode) + "*" + std::to_string(row.permits);
    };
    for (const base::HoldRow& hold : rows.holds) {
      lines.push_back(hold.lock + " held by " + claim(hold) + number(" with", hold.token.value) +
                      numbers_text(hold.permit_numbers) +
                      (hold.value.empty() ? "" : " saying " + hold.value));
    }
    for (const base::WaiterRow& waiter : rows.waiters) {
      lines.push_back(waiter.lock + " awaited by " + claim(waiter));
    }
    for (const base::LockRow& lock : rows.locks) {
      if (lock.delay_until_ms == 0) continue;
      lines.push_back(lock.name + number(" delayed until", lock.delay_until_ms) +
                      number(" for permits", lock.delay_permits) +
                      numbers_text(lock.delay_permit_numbers));
    }
    for (const base::ForcedHoldRow& hold : rows.forced_holds) lines.push_back(forced_text(hold));
    for (const base::LeaseRow& lease : rows.leases) lines.push_back(lease_text(lease));
    for (const base::KeyRow& key : rows.keys) lines.push_back(key_text(key));
    std::ranges::sort(lines);
    return lines;
  }
  static std::string forced_text(const base::ForcedHoldRow& hold) {
    return hold.lock + number(" forced from", hold.lease.value) +
           number(" with", hold.token.value) + numbers_text(hold.permit_numbers) +
           number(", permits", hold.permits) + number(", until", hold.until_ms) +
           number(", delayed until", hold.delay_until_ms);
  }
  static std::string lease_text(const base::LeaseRow& lease) {
    return number("lease", lease.id.value) + number(" of client", lease.client.value) +
           number(" adopted by its", lease.adopted) + number(": ttl", lease.ttl_ms) +
           number(", left", lease.left_ms) + number(", lock-delay", lease.lock_delay_ms) +
           number(", losses", lease.losses) + number(", called by", lease.caller.value) +
           (lease.drop_on_disconnect ? ", ends with its connection" : "") + ", user " +
           lease.owner->user + ", name " + lease.owner->proven.name +
           number(", kept until", lease.kept_until_ms);
  }
  static std::string key_text(const base::KeyRow& key) {
    return key.key + "=" + key.value + "@" + std::to_string(key.create.value) + "," +
           std::to_string(key.revision.value) + "," + std::to_string(key.version) + "," +
           std::to_string(key.lease.value);
  }

  static std::string text_of(const Answer& answer) {
    struct Text {
      std::string operator()(const ClientRegistered& a) { return number("client", a.client.value); }
      std::string operator()(const LeaseOpened& a) { return number("lease", a.lease.value); }
      std::string operator()(const Granted& a) {
        std::string text = "token";
        for (size_t i = 0; i < a.tokens.size(); ++i) {
          text += " " + std::to_string(a.tokens[i].value);
          if (!a.permit_numbers.empty()) text += numbers_text(a.permit_numbers.at(i));
        }
        return text;
      }
      std::string operator()(const Done& a) { return number("done", a.revision.value); }
      std::string operator()(const WaitCancelled&) { return "waitCancelled"; }
      std::string operator()(const TxnDone& a) {
        std::string text = number(a.succeeded ? "then" : "orelse", a.revision.value);
        for (const OpResult& result : a.results) {
          switch (result.kind) {
            case OpResult::Kind::kNone: text += " none"; break;
            case OpResult::Kind::kFound: text += " found " + key_text(result.row); break;
            case OpResult::Kind::kStored: text += " stored " + key_text(result.row); break;
            case OpResult::Kind::kDeleted: text += " deleted"; break;
            case OpResult::Kind::kNotDeleted: text += " kept"; break;
          }
        }
        return text;
      }
      std::string operator()(const base::Error& a) {
        return "error " + std::string(base::error_code_name(a.code));
      }
    };
    return std::visit(Text(), answer);
  }
  static std::string reply_text(base::ClientId client, uint64_t number, const std::string& text) {
    return std::to_string(client.value) + "#" + std::to_string(number) + " " + text;
  }

  static std::string number(const char* what, uint64_t value) {
    return std::string(what) + " " + std::to_string(value);
  }
  // "/0/2", behind a token.
  static std::string numbers_text(const std::vector<uint32_t>& numbers) {
    std::string text;
    for (const uint32_t each : numbers) text += "/" + std::to_string(each);
    return text;
  }
  static std::string token_text(uint64_t token, const std::vector<uint32_t>& numbers = {}) {
    return " " + std::to_string(token) + numbers_text(numbers);
  }
};

}  // namespace holdfast::locks
