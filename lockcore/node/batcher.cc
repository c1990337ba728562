#include "lockcore/node/batcher.h"

#include <utility>

#include "lockcore/base/assert.h"
#include "lockcore/base/in_place.h"
#include "lockcore/base/limits.h"
#include "lockcore/base/lowered_limits.h"
#include "lockcore/base/mutant.h"

namespace holdfast::node {

namespace {

// 16 KiB. The leader's own commands are never held back.
bool is_large(const locks::Command& command, size_t bytes) {
  return command.op.client && bytes > base::limits.bytes_in_flight / 64;
}

}  // namespace

bool may_wait(const locks::Command& command) {
  if (const auto* acquire = std::get_if<locks::Acquire>(&command.body)) return acquire->wait;
  const auto* convert = std::get_if<locks::Convert>(&command.body);
  return convert != nullptr && convert->wait;
}

bool Batcher::has_room_for(const locks::Command& command) const {
  return queued_bytes_ < base::kMaxPendingBytes ||
         !is_large(command, locks::command_bytes(command));
}

void Batcher::add(locks::Command&& command) {
  const size_t bytes = locks::command_bytes(command);
  queued_bytes_ += bytes;
  const bool waits = is_large(command, bytes) || in_large_.contains(command.op.client);
  if (waits) ++in_large_[command.op.client];
  base::append_result(waits ? large_ : queue_, [&] {
    return Queued{std::move(command), bytes, ++arrivals_};
  });
}

bool Batcher::is_large_next() const {
  return !large_.empty() && !holds_large_ && proposed_bytes_ < base::limits.bytes_in_flight &&
         (queue_.empty() || large_.front().arrival < queue_.front().arrival);
}

bool Batcher::is_small_next() const {
  return !queue_.empty() && proposed_bytes_ < 2 * base::limits.bytes_in_flight;
}

void Batcher::move_next_to(locks::Batch& batch) {
  std::deque<Queued>& queue = is_large_next() ? large_ : queue_;
  Queued& next = queue.front();
  const base::ClientId client = next.command.op.client;
  if (&queue == &large_ && --in_large_[client] == 0) in_large_.erase(client);
  queued_bytes_ -= next.bytes;
  batch.commands.push_back(std::move(next.command));
  queue.pop_front();
}

bool Batcher::full() const {
  return queue_.size() >= base::limits.batch_commands || queued_bytes_ >= base::kMaxBatchBytes;
}

locks::Batch Batcher::seal(uint64_t cell_time_ms, uint64_t wall_ms) {
  HF_ASSERT(ready());
  locks::Batch batch{.cell_time_ms = cell_time_ms, .wall_ms = wall_ms, .commands = {}};
  batch.commands.reserve(std::min(queue_.size(), base::limits.batch_commands));
  size_t bytes = 0, waits = 0;
  // At least one, whatever its size: validate() bounds a single command far below a message.
  while (ready() && batch.commands.size() < base::limits.batch_commands &&
         waits < kMaxWaitsAtOnce) {
    bytes += (is_large_next() ? large_ : queue_).front().bytes;
    if (!batch.commands.empty() && bytes > base::kMaxBatchBytes) break;
    move_next_to(batch);
    waits += may_wait(batch.commands.back());
  }
  if (HF_MUTANT(batch_loses_a_command) && batch.commands.size() > 1) batch.commands.pop_back();
  return batch;
}

void Batcher::proposed(Proposed batch) {
  HF_ASSERT(proposed_.empty() || proposed_.back().slot < batch.slot);
  proposed_commands_ += batch.batch.commands.size();
  proposed_bytes_ += batch.bytes;
  proposed_.push_back(std::move(batch));
}

std::optional<Batcher::Proposed> Batcher::take_proposed(base::Slot slot) {
  // Slots are applied in order, and everything proposed here in this ballot is applied if it leads
  // on.
  if (proposed_.empty() || proposed_.front().slot != slot) return std::nullopt;
  Proposed taken = std::move(proposed_.front());
  proposed_.pop_front();
  proposed_commands_ -= taken.batch.commands.size();
  proposed_bytes_ -= taken.bytes;
  return taken;
}

void Batcher::check_invariants() const {
  size_t bytes = 0, commands = 0;
  for (const Queued& each : queue_) bytes += each.bytes;
  for (const Queued& each : large_) bytes += each.bytes;
  HF_ASSERT(large_.empty() == in_large_.empty());
  HF_ASSERT(!proposed_.empty() || proposed_bytes_ == 0);
  for (const Proposed& each : proposed_) commands += each.batch.commands.size();
  HF_ASSERT(bytes == queued_bytes_ && commands == proposed_commands_);
}

}  // namespace holdfast::node
