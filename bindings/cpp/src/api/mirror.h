// Mirror: a copy of the keys under a prefix, for Cell::keys() and KeyObserver.
//
// Each operation of a transaction has its own revision, and a page of events can end between two of
// them. The copy is therefore consistent only at a revision that a node has reported as its newest,
// which is where update() stops. See docs/internals/library.md, "Lists and key observers".
//
// All calls belong on the engine's thread.
#pragma once

#include <holdfast/holdfast.h>

#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "bindings/cpp/src/api/cell_state.h"
#include "bindings/cpp/src/core/page_sizer.h"

namespace holdfast::detail {

class Mirror : public std::enable_shared_from_this<Mirror> {
 public:
  // An observer's mirror waits through outages, and records its changes.
  enum class Use { kList, kObserver };

  Mirror(Engine& engine, std::string prefix, const ReadOptions& options, Use use);

  // The first call lists the keys. A later one waits for events, and may change nothing.
  void update(Finished done);
  bool is_updating() const { return done_ != nullptr; }
  // Fails the current update and all later ones with `cancelled`.
  void close();

  // These are valid after a successful update.
  AsOf as_of() const { return {cursor_, age_ms_}; }
  std::vector<KeyValue> take_keys();
  // The changes since the previous call, or nullopt if there are none. The first call returns all
  // keys, even if that is an empty list.
  std::optional<std::vector<KeyChange>> take_changes();

 private:
  enum class Phase {
    kListing,     // reads pages of keys
    kReplaying,   // applies the events between the first page of keys and the last
    kConsistent,  // polls for events
    kCatchingUp,  // applies the events that didn't fit the poll's page
  };
  struct ByName {
    using is_transparent = void;
    bool operator()(const KeyValue& a, const KeyValue& b) const { return a.key < b.key; }
    bool operator()(const KeyValue& a, std::string_view b) const { return a.key < b; }
    bool operator()(std::string_view a, const KeyValue& b) const { return a < b.key; }
  };
  using Keys = std::set<KeyValue, ByName>;

  void read_page();
  client::RepeatableRequest next_request() const;
  void on_failure(const Failure& failure);
  void on_keys(client::KeysPage page);
  void on_events(client::EventsResponse page);
  void finish(const Error* error);

  bool has_switched_cells() const;
  // Whether a page with this rules version continues the copy.
  bool continues_copy(uint64_t rules_version) const;
  void start_over();
  void apply(Event event);
  void insert(KeyValue pair);
  void erase(Keys::iterator at);

  Engine& engine_;
  const std::string prefix_;
  const bool stale_;
  const bool anywhere_;
  const Use use_;
  const std::shared_ptr<client::PageSizer> sizer_;  // null for a list

  Finished done_;
  client::CallId call_ = 0;
  bool is_closed_ = false;
  bool is_in_outage_ = false;

  Phase phase_ = Phase::kListing;
  uint64_t cell_id_ = 0;  // of the first page of keys, as is the rules version
  uint64_t rules_version_ = 0;
  uint64_t cursor_ = 0;  // the copy reflects all events through this revision
  uint64_t target_ = 0;  // the revision at which the copy will be consistent
  uint64_t age_ms_ = 0;
  Keys keys_;
  size_t key_bytes_ = 0;      // the approximate size of a new listing
  size_t backlog_bytes_ = 0;  // of the events since the copy was last consistent
  bool has_reported_ = false;
  // For each name that was touched since take_changes(), its key at that time.
  std::map<std::string, std::optional<KeyValue>> reported_;
};

}  // namespace holdfast::detail
