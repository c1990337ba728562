#include "tests/sim/network.h"

#include <algorithm>

namespace holdfast::sim {
namespace {

size_t bytes_of(const std::vector<base::Entry>& entries) {
  size_t bytes = 0;
  for (const base::Entry& entry : entries) bytes += entry.bytes();
  return bytes;
}

}  // namespace

size_t bytes_of(const paxos::Message& message) {
  constexpr size_t kHead = 40;
  if (const auto* accept = std::get_if<paxos::Accept>(&message)) {
    return kHead + bytes_of(accept->entries);
  }
  if (const auto* promise = std::get_if<paxos::Promise>(&message)) {
    return kHead + bytes_of(promise->entries);
  }
  if (const auto* fetched = std::get_if<paxos::FetchReply>(&message)) {
    return kHead + bytes_of(fetched->entries);
  }
  if (const auto* reply = std::get_if<paxos::SnapshotReply>(&message)) {
    return kHead + (reply->part.bytes ? reply->part.bytes->size() : 0);
  }
  return kHead;
}

Network::Network(const World& world, const Options& options)
    : options_(options), random_(world.stream("network")) {}

std::optional<int64_t> Network::delay() {
  if (random_.chance(loss_)) return std::nullopt;
  if (random_.chance(late_)) return draw_lateness();
  return static_cast<int64_t>(random_.between(static_cast<uint64_t>(options_.min_delay_us),
                                              static_cast<uint64_t>(options_.max_delay_us))) *
         kUs;
}

std::optional<int64_t> Network::delay(base::NodeId from, base::NodeId to,
                                      const paxos::Message& message) {
  const bool is_late = late_kinds_[message.index()][from.value][to.value] > 0;
  const std::optional<int64_t> near = is_late ? draw_lateness() : delay();
  return near ? std::optional(*near + distance_ms_ * kMs) : std::nullopt;
}

int64_t Network::draw_lateness() {
  return static_cast<int64_t>(random_.below(static_cast<uint64_t>(options_.late_ms))) * kMs;
}

size_t Network::window() const {
  constexpr size_t kFullMessages = 8;
  const auto message_bytes = static_cast<size_t>(options_.message_bytes);
  return std::max(message_bytes, options_.part_bytes_in_use()) * kFullMessages;
}

bool Network::reaches(base::NodeId from, base::NodeId to) const {
  return links_[from.value][to.value] <= 0;
}

bool Network::reaches(base::NodeId from, base::NodeId to, const paxos::Message& message) const {
  if (!reaches(from, to) || lost_kinds_[message.index()][from.value][to.value] > 0) return false;
  const size_t limit = limits_[from.value][to.value];
  return limit == 0 || bytes_of(message) <= limit;
}

bool Network::client_reaches(uint32_t client, base::NodeId node) const {
  return clients_[client][node.value] <= 0;
}

bool Network::client_hears(uint32_t client, base::NodeId node) const {
  return client_reaches(client, node) && deaf_clients_[client][node.value] <= 0;
}

void Network::limit(base::NodeId from, base::NodeId to, size_t bytes, bool on) {
  limits_[from.value][to.value] = on ? bytes : 0;
}

void Network::heal() {
  loss_ = duplication_ = late_ = refusal_ = 0;
  width_ = distance_ms_ = 0;
  links_ = dials_ = {};
  lost_kinds_ = late_kinds_ = {};
  clients_ = deaf_clients_ = {};
  limits_ = {};
  to_clients_ = {};
}

}  // namespace holdfast::sim
