#include "daemon/services/event_polls.h"

#include <algorithm>

#include "lockcore/base/assert.h"

namespace holdfast::daemon {
namespace {

constexpr auto kLagKept = base::Duration::from_ms(60'000);

}  // namespace

void EventPolls::wait(EventPoll& poll, std::string name, bool exact, base::Instant until) {
  if (!exact) count_length(name.size(), 1);
  const auto named = (exact ? exact_ : prefixes_).try_emplace(std::move(name)).first;
  const auto place = named->second.insert(named->second.end(), &poll);
  const bool is_new = polls_.try_emplace(&poll, Poll{named, place, exact, until}).second;
  HF_ASSERT(is_new);
  deadlines_.emplace(until, &poll);
}

void EventPolls::forget(EventPoll& poll) {
  const auto at = polls_.find(&poll);
  if (at == polls_.end()) {
    // It may be about to be told.
    std::replace(due_.begin(), due_.end(), &poll, static_cast<EventPoll*>(nullptr));
    return;
  }
  const Poll& entry = at->second;
  if (!entry.exact) count_length(entry.name->first.size(), -1);
  entry.name->second.erase(entry.place);
  if (entry.name->second.empty()) (entry.exact ? exact_ : prefixes_).erase(entry.name);
  deadlines_.erase({entry.until, &poll});
  polls_.erase(at);
}

void EventPolls::count_length(size_t length, int change) {
  const auto at = prefix_lengths_.try_emplace(length, 0).first;
  at->second += change;
  if (at->second == 0) prefix_lengths_.erase(at);
}

void EventPolls::note_lag(uint64_t events, base::Instant now) {
  if (now >= lag_until_) {
    lag_before_ = now - lag_until_ < kLagKept ? lag_ : 0;
    lag_ = 0;
    lag_until_ = now + kLagKept;
  }
  lag_ = std::max(lag_, events);
}

uint64_t EventPolls::most_lag(base::Instant now) const {
  if (now >= lag_until_ + kLagKept) return 0;
  return now >= lag_until_ ? lag_ : std::max(lag_, lag_before_);
}

bool EventPolls::look(const locks::LockTable& table, base::Instant now) {
  const base::Revision revision = table.meta().revision;
  if (!polls_.empty() && revision != seen_) {
    if (seen_ < table.events_floor()) {
      take_all();  // events went by that aren't in memory: a snapshot was installed
    } else {
      table.visit_events(seen_, [this](const base::EventRow& event) {
        locks::changes_rules(event) ? take_all() : find_due(event.name);
        return !polls_.empty();
      });
    }
  }
  quiet_through_ = std::exchange(seen_, revision);
  while (!deadlines_.empty() && deadlines_.begin()->first <= now) {
    EventPoll* poll = deadlines_.begin()->second;
    forget(*poll);
    due_.push_back(poll);
  }
  if (due_.empty()) return false;
  // One that is told may end another's call: forget() takes it out.
  for (size_t i = 0; i < due_.size(); ++i) {
    if (due_[i] != nullptr) due_[i]->on_due();
  }
  due_.clear();
  return true;
}

void EventPolls::find_due(std::string_view name) {
  take_all(exact_, name);
  for (auto length = prefix_lengths_.begin();
       length != prefix_lengths_.end() && length->first <= name.size();) {
    const size_t bytes = length->first;
    ++length;  // the last one of a length takes it along
    take_all(prefixes_, name.substr(0, bytes));
  }
}

void EventPolls::take_all(ByName& polls, std::string_view name) {
  for (auto at = polls.find(name); at != polls.end(); at = polls.find(name)) {
    EventPoll* poll = at->second.front();
    forget(*poll);
    due_.push_back(poll);
  }
}

void EventPolls::take_all() {
  while (!polls_.empty()) {
    EventPoll* poll = polls_.begin()->first;
    forget(*poll);
    due_.push_back(poll);
  }
}

}  // namespace holdfast::daemon
