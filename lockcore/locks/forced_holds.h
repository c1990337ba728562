// The holds that were released by force and still block others, indexed by lock, lease and end.
#pragma once

#include <map>
#include <set>
#include <string_view>
#include <utility>
#include <vector>

#include "lockcore/base/state_rows.h"
#include "lockcore/locks/dirty_rows.h"

namespace holdfast::locks {

class ForcedHolds {
 public:
  using Row = base::ForcedHoldRow;

  size_t size() const { return entries_.size(); }
  // These return null if there is no such hold.
  const Row* find(std::string_view lock, base::Token token) const;
  const Row* first_to_end() const;
  const Row* first_of(base::LeaseId lease) const;

  // Calls visit(row) in the order of the tokens.
  template <class Visit>
  void visit_all(Visit visit) const {
    for (const auto& [token, entry] : entries_) visit(entry.row);
  }
  template <class Visit>
  void visit_of(std::string_view lock, Visit visit) const {
    for (auto at = by_lock_.lower_bound({lock, {}}); at != by_lock_.end() && at->first == lock;
         ++at) {
      visit(entries_.at(at->second).row);
    }
  }

  template <class Visit>
  void visit_of(base::LeaseId lease, Visit visit) const {
    for (auto at = by_lease_.lower_bound({lease, {}}); at != by_lease_.end() && at->first == lease;
         ++at) {
      visit(entries_.at(at->second).row);
    }
  }

  void add(Row row);
  Row remove(base::Token token);

  void take_changes(base::Changes<Row, base::Token>& out);
  void mark_recorded();

 private:
  struct Entry {
    Row row;
    RowMark mark;
  };

  std::map<base::Token, Entry> entries_;
  std::set<std::pair<std::string_view, base::Token>> by_lock_;  // the names are those in entries_
  std::set<std::pair<base::LeaseId, base::Token>> by_lease_;
  std::set<std::pair<uint64_t, base::Token>> by_end_;
  DirtyRows<Entry> dirty_;
  std::vector<base::Token> erased_;
};

}  // namespace holdfast::locks
