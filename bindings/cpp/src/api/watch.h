// Watches of a cell: what they share with each other and with the engine.
//
// A feed asks the cell for events, again and again, from where it is; the readers of one name share
// one feed, so that a change is one message, however many wait for it here. A reader whose queue is
// full leaves its feed, and goes on with one of its own from where it was.
//
// A cursor is valid only in the cell that issued it. In any other cell, the feed fails its readers
// with `compacted` (docs/internals/library.md, "A watch in another cell").
#pragma once

#include <holdfast/holdfast.h>

#include <condition_variable>
#include <deque>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "bindings/cpp/src/api/cell_state.h"
#include "bindings/cpp/src/core/page_sizer.h"
#include "bindings/cpp/src/core/router.h"

namespace holdfast::detail {

struct Feed : std::enable_shared_from_this<Feed> {
  Feed(Engine& engine_of_cell, std::string prefix, bool is_exact, uint64_t from, uint64_t of_cell)
      : engine(engine_of_cell),
        name(std::move(prefix)),
        exact(is_exact),
        cursor(from),
        cell_id(of_cell) {}

  // All on the engine's thread.
  void join(const std::shared_ptr<WatchState>& reader);
  void leave(const WatchState* reader);  // null: those that are gone
  void ask();
  void read(client::EventsRequest request, void (Feed::*on_response)(const EventsPage&));
  void on_page(const EventsPage& page);
  void filter_terms(EventsPage page);
  void deliver(const EventsPage& page);
  void check_cursor(const EventsPage& now);
  void accept_cursor();
  void reject_cursor(uint64_t newest);
  void on_first_event(const EventsPage& page);
  void fail(const Error& why);
  std::vector<std::shared_ptr<WatchState>> take_readers();
  const client::Router& router() const { return engine.core().router(); }

  Engine& engine;
  const std::string name;
  const bool exact;
  uint64_t cursor;          // everything through it was handed to the readers
  uint64_t cell_id;         // the cell that issued `cursor`; 0: not known yet
  client::CallId call = 0;  // the question under way
  std::vector<std::weak_ptr<WatchState>> readers;
  std::shared_ptr<client::PageSizer> sizer;  // null: pages are as large as the node allows
  bool is_for_observers = false;             // they get only the grants of an election
  bool was_election = false;                 // when the name was last seen held
};

struct WatchState : std::enable_shared_from_this<WatchState> {
  WatchState(std::shared_ptr<CellState> of_cell, std::string prefix, bool is_exact)
      : cell(std::move(of_cell)), name(std::move(prefix)), exact(is_exact) {}
  ~WatchState();

  // From any thread.
  std::optional<Event> next(std::optional<nanoseconds> timeout);
  void when_ready(std::function<void()> ready);
  bool closed() const;
  void close();
  // Is that the event which next() returns next?
  bool comes_next(uint64_t revision, std::string_view type) const;

  // On the engine's thread.
  void begin(uint64_t after, bool shares);
  std::shared_ptr<Feed> make_feed(uint64_t after) const;
  void take(const EventsPage& page);
  void call_back(const EventsPage& page);
  void fail(const Error& why);
  void resume_with(Event first, uint64_t of_cell);  // queues `first`, and continues after it
  void wake();  // from any thread, without the mutex: those who wait, if there is news

  const std::shared_ptr<CellState> cell;
  const std::string name;
  const bool exact;
  // Set before it begins. An observer gets full pages: it would report a vacancy if a small page
  // ended between a release and the next grant.
  bool is_observer = false;
  // Set before it begins. If set, `compacted` calls it instead of ending the watch.
  void (*on_gap)(const std::weak_ptr<WatchState>&) = nullptr;
  // Set before it begins. With `on_event` nothing is queued.
  std::function<void(const Event&)> on_event;
  std::function<void(const Error&)> on_end;
  uint64_t cell_id = 0;              // engine; as in Feed
  std::shared_ptr<Feed> feed;        // engine; null: the queue is full, or it is over
  std::atomic<bool> dropped{false};  // the program's last handle is gone, so it gets no callback

  mutable std::mutex mutex;
  std::condition_variable changed;
  // Under the mutex.
  std::deque<Event> queue;
  uint64_t told = 0;     // what next() has returned
  uint64_t cursor = 0;   // what is in the queue, or was looked at
  bool stopped = false;  // has left its feed because the queue was full
  bool over = false;
  std::vector<std::function<void()>> ready_callbacks;
  std::optional<Error> error;  // told once the queue is empty
};

// Begins the watch at the cell's present revision.
void begin_from_now(const std::shared_ptr<WatchState>& watch,
                    Callback<std::shared_ptr<WatchState>> done);

}  // namespace holdfast::detail
