#include "tests/unit/lockcore/paxos/trace_text.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <variant>
#include <vector>

#include "lockcore/base/ballot_text.h"

namespace holdfast::paxos::test {

namespace {

using base::ballot_text;

std::string entries_text(const std::vector<base::Entry>& entries) {
  std::vector<std::string> texts;
  texts.reserve(entries.size());
  for (const base::Entry& entry : entries) texts.push_back(entry_text(entry));
  return fmt::format("[{}]", fmt::join(texts, " "));
}

struct MessageText {
  std::string operator()(const Probe& m) const { return "Probe " + ballot_text(m.ballot); }
  std::string operator()(const ProbeReply& m) const {
    return fmt::format("ProbeReply {} {}", ballot_text(m.ballot), m.yes ? "yes" : "no");
  }
  std::string operator()(const Prepare& m) const {
    if (m.from == kNoSlots) return fmt::format("Prepare {} (reminder)", ballot_text(m.ballot));
    return fmt::format("Prepare {} from={}", ballot_text(m.ballot), m.from.value);
  }
  std::string operator()(const Promise& m) const {
    return fmt::format("Promise {} chosen={} {}{}", ballot_text(m.ballot), m.chosen_upto.value,
                       entries_text(m.entries),
                       m.next ? fmt::format(" more from={}", m.next.value) : "");
  }
  std::string operator()(const Accept& m) const {
    return fmt::format("Accept {} chosen={} confirm={} {}", ballot_text(m.ballot),
                       m.chosen_upto.value, m.confirm.value, entries_text(m.entries));
  }
  std::string operator()(const Accepted& m) const {
    std::vector<uint64_t> slots;
    slots.reserve(m.slots.size());
    for (const base::Slot slot : m.slots) slots.push_back(slot.value);
    return fmt::format("Accepted {} confirm={} slots={}", ballot_text(m.ballot), m.confirm.value,
                       fmt::join(slots, ","));
  }
  std::string operator()(const Heartbeat& m) const {
    return fmt::format("Heartbeat {} chosen={} confirm={}", ballot_text(m.ballot),
                       m.chosen_upto.value, m.confirm.value);
  }
  std::string operator()(const HeartbeatReply& m) const {
    return fmt::format("HeartbeatReply {} chosen={} confirm={}", ballot_text(m.ballot),
                       m.chosen_upto.value, m.confirm.value);
  }
  std::string operator()(const Reject& m) const {
    return fmt::format("Reject {} promised={}", ballot_text(m.ballot), ballot_text(m.promised));
  }
  std::string operator()(const Fetch& m) const {
    return fmt::format("Fetch from={} to={}", m.from.value, m.to.value);
  }
  std::string operator()(const FetchReply& m) const {
    return fmt::format("FetchReply chosen={} {}", m.chosen_upto.value, entries_text(m.entries));
  }
  std::string operator()(const auto&) const { return "(a message without a text form)"; }
};

}  // namespace

std::string entry_text(const base::Entry& entry) {
  const std::string value = entry.kind == base::EntryKind::kNoOp        ? "no-op"
                            : entry.kind == base::EntryKind::kNewLeader ? "NewLeader"
                                                                        : '"' + *entry.value + '"';
  return fmt::format("{}:{}:{}", entry.slot.value, ballot_text(entry.ballot), value);
}

std::string message_text(const Message& message) {
  return std::visit(MessageText{}, message);
}

std::string write_text(const base::LogWrite& write) {
  std::vector<std::string> parts;
  if (write.promised) parts.push_back("promise " + ballot_text(*write.promised));
  if (!write.entries.empty()) parts.push_back(entries_text(write.entries));
  if (write.config) parts.push_back(fmt::format("configuration {}", write.config->version.value));
  for (const base::PeerMark& mark : write.peers) {
    parts.push_back(fmt::format("start {} of node {}", mark.start_count, mark.node.value));
  }
  if (write.disk_lost) parts.emplace_back("disk lost");
  return fmt::format("{}", fmt::join(parts, ", "));
}

}  // namespace holdfast::paxos::test
