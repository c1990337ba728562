// Calls for events that wait until there are some: a watch is nothing else, again and again.
//
// What is kept here is bounded by the calls that wait; a watcher that is slow to come back, or
// doesn't, is not here. Not thread-safe.
#pragma once

#include <cstdint>
#include <functional>
#include <list>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <unordered_map>
#include <utility>
#include <vector>

#include "lockcore/base/time.h"
#include "lockcore/locks/lock_table.h"

namespace holdfast::daemon {

// Somebody who waits for events.
class EventPoll {
 public:
  // There is something to look at, or the time is up. It doesn't wait any more.
  virtual void on_due() = 0;

 protected:
  ~EventPoll() = default;
};

class EventPolls {
 public:
  // Until an event comes whose name is `name` (not exact: begins with it), until the access rules
  // change, or until `until`. Everything through the revision of the last look() has been looked
  // at.
  void wait(EventPoll& poll, std::string name, bool exact, base::Instant until);
  void forget(EventPoll& poll);  // does nothing if it doesn't wait
  // For on_due(): no event through this revision was one that the poll waited for.
  base::Revision quiet_through() const { return quiet_through_; }
  size_t size() const { return polls_.size(); }

  // A watch has come back, and so many events are newer than the last one that it knows.
  void note_lag(uint64_t events, base::Instant now);
  // The most of those that came back within the last minute or two.
  uint64_t most_lag(base::Instant now) const;

  // Tells those for whom something came since the last look, or whose time is up. Returns whether
  // there were any. They may wait again at once.
  bool look(const locks::LockTable& table, base::Instant now);

 private:
  // Thousands of polls may wait for one name, so removing one must not search through them.
  using ByName = std::map<std::string, std::list<EventPoll*>, std::less<>>;  // no list is empty
  struct Poll {
    ByName::iterator name;
    std::list<EventPoll*>::iterator place;  // in that name's list
    bool exact = false;
    base::Instant until;
  };

  void find_due(std::string_view name);
  void take_all(ByName& polls, std::string_view name);
  void take_all();
  void count_length(size_t length, int change);

  std::unordered_map<EventPoll*, Poll> polls_;
  ByName exact_;
  ByName prefixes_;
  std::map<size_t, int> prefix_lengths_;  // how many there are of each
  std::set<std::pair<base::Instant, EventPoll*>> deadlines_;
  base::Revision seen_, quiet_through_;
  std::vector<EventPoll*> due_;  // scratch
  // Of the minute before lag_until_, and of the one before that.
  uint64_t lag_ = 0, lag_before_ = 0;
  base::Instant lag_until_;
};

}  // namespace holdfast::daemon
