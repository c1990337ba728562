#include "bindings/cpp/src/api/watch.h"

#include <algorithm>
#include <functional>

#include "bindings/cpp/src/api/history_pages.h"
#include "bindings/cpp/src/api/reading.h"
#include "lockcore/base/kinship.h"

namespace holdfast {
namespace detail {

namespace {

// Events that wait for a slow reader. Beyond that they wait at the cell.
constexpr size_t kMaxQueued = 4096;
using base::kRevisionGap;

bool is_grant(const Event& event) {
  return event.type == "grant";
}

// `lock` was read after the grant. A name can change its kind whenever it is free, so the read says
// little about a hold that has already ended. Such a hold counts if it published a value, or if
// the name was an election when it was last seen in use.
bool begins_term(const Event& grant, const LockInfo& lock, bool was_election) {
  const bool is_held = std::ranges::count(lock.holders, grant.lease, &Holder::lease) > 0;
  return is_held ? lock.kind == "election" : was_election || !grant.value.empty();
}

}  // namespace

// -- feeds ----------------------------------------------------------------------------------------

void Feed::join(const std::shared_ptr<WatchState>& reader) {
  reader->feed = shared_from_this();
  readers.push_back(reader);
  if (call == 0) ask();
}

void Feed::leave(const WatchState* reader) {
  std::erase_if(readers, [reader](const std::weak_ptr<WatchState>& each) {
    const auto living = each.lock();
    return living == nullptr || living.get() == reader;
  });
  if (!readers.empty() || call == 0) return;
  engine.with_core([this](Core& core, Instant now, Effects& fx) { core.cancel(call, now, fx); });
}

void Feed::ask() {
  if (cell_id == 0 || cell_id != router().cell_id()) {
    return read({.from_now = true}, &Feed::check_cursor);
  }
  client::EventsRequest request;
  request.query.name = name;
  request.query.exact = exact;
  request.query.after = cursor;
  request.stale = true;  // any node's answer is true: what is told has been chosen
  request.sizer = sizer;
  read(std::move(request), &Feed::on_page);
}

// Waits through any outage. If the client switches cells meanwhile, the feed starts over.
void Feed::read(client::EventsRequest request, void (Feed::*on_response)(const EventsPage&)) {
  if (engine.stopping()) return fail(to_error(client::cell_closed()));
  request.wait_ms = kPollMs;
  auto on_outcome = [self = shared_from_this(), on_response,
                     asked_cell = router().cell_id()](Outcome&& outcome) {
    self->call = 0;
    if (self->readers.empty()) return;
    if (asked_cell != 0 && asked_cell != self->router().cell_id()) return self->ask();
    const auto* failure = std::get_if<Failure>(&outcome);
    if (failure == nullptr)
      return std::invoke(on_response, self, std::get<client::EventsResponse>(outcome));
    self->fail(to_error(*failure));
  };
  const Ref ref = engine.expect(std::move(on_outcome));
  call = engine.with_core([&](Core& core, Instant now, Effects& fx) {
    return core.read(ref, std::move(request), now, fx);
  });
}

void Feed::on_page(const EventsPage& page) {
  if (is_for_observers && std::ranges::any_of(page.events, is_grant)) return filter_terms(page);
  deliver(page);
}

// Events don't name the kind of their lock, so this reads the lock before it delivers the page.
// During an outage it polls for the same page again.
void Feed::filter_terms(EventsPage page) {
  if (engine.stopping()) return fail(to_error(client::cell_closed()));
  auto on_outcome = [self = shared_from_this(), page = std::move(page)](Outcome&& outcome) mutable {
    self->call = 0;
    if (self->readers.empty()) return;
    if (self->cell_id != self->router().cell_id()) return self->ask();
    if (const auto* failure = std::get_if<Failure>(&outcome)) {
      return is_outage(failure->code) ? self->ask() : self->fail(to_error(*failure));
    }
    const LockInfo& lock = std::get<LockInfo>(outcome);
    std::erase_if(page.events, [&](const Event& event) {
      return is_grant(event) && !begins_term(event, lock, self->was_election);
    });
    if (!lock.holders.empty()) self->was_election = lock.kind == "election";
    self->deliver(page);
  };
  const Ref ref = engine.expect(std::move(on_outcome));
  call = engine.with_core([&](Core& core, Instant now, Effects& fx) {
    return core.read(ref, client::DescribeRequest{name}, now, fx);
  });
}

void Feed::deliver(const EventsPage& page) {
  cursor = std::max(cursor, page.upto);
  for (const auto& reader : take_readers()) {
    reader->cell_id = cell_id;
    reader->take(page);
    reader->wake();
    if (reader->feed.get() == this) readers.push_back(reader);
  }
  if (!readers.empty()) ask();
}

// A revision that the program supplied doesn't name its cell, so it is judged by its value.
void Feed::check_cursor(const EventsPage& now) {
  const uint64_t newest = now.upto;
  if (cell_id != 0) return cell_id == router().cell_id() ? ask() : reject_cursor(newest);
  if (cursor > newest) {
    // A restored cell starts above its predecessor, but an unrelated one starts again at 1.
    const bool is_after_restore = newest > kRevisionGap && cursor - newest < kRevisionGap;
    if (is_after_restore || !router().has_switched_cells()) return accept_cursor();
    return reject_cursor(newest);
  }
  // Cursor 0 asks for whatever the history contains.
  if (cursor == 0 || newest - cursor < kRevisionGap) return accept_cursor();
  reject_cursor(newest);
}

void Feed::accept_cursor() {
  cell_id = router().cell_id();
  ask();
}

void Feed::reject_cursor(uint64_t newest) {
  if (newest <= kRevisionGap) return fail(cell_replaced(1));
  // If the cell's first event is no longer kept, this fails with the right `oldest` by itself.
  read({.query = {.after = newest - kRevisionGap, .limit = 1}}, &Feed::on_first_event);
}

// `upto` is the event's revision even if the access rules hide the event.
void Feed::on_first_event(const EventsPage& page) {
  fail(cell_replaced(page.upto));
}

void Feed::fail(const Error& why) {
  for (const auto& reader : take_readers()) reader->fail(why);
}

// Empties `readers`, because a reader may leave while it is being called.
std::vector<std::shared_ptr<WatchState>> Feed::take_readers() {
  std::vector<std::shared_ptr<WatchState>> living;
  for (const auto& each : std::exchange(readers, {})) {
    if (auto reader = each.lock()) living.push_back(std::move(reader));
  }
  return living;
}

void CellState::prune_feeds() {
  if (feeds.size() < prune_feeds_at) return;
  std::erase_if(feeds, [](const auto& each) { return each.second.expired(); });
  prune_feeds_at = std::max<size_t>(64, 2 * feeds.size());
}

// -- readers --------------------------------------------------------------------------------------

WatchState::~WatchState() {
  if (feed == nullptr) return;
  cell->engine->run([gone = std::move(feed)] { gone->leave(nullptr); });
}

std::shared_ptr<Feed> WatchState::make_feed(uint64_t after) const {
  auto made = std::make_shared<Feed>(*cell->engine, name, exact, after, cell_id);
  made->is_for_observers = is_observer;
  if (!is_observer) made->sizer = std::make_shared<client::PageSizer>();
  return made;
}

void WatchState::begin(uint64_t after, bool shares) {
  if (cell->engine->stopping()) return fail(to_error(client::cell_closed()));
  {
    const std::lock_guard lock(mutex);
    if (over) return;
    told = cursor = after;
    stopped = false;
  }
  if (!shares) {
    make_feed(after)->join(shared_from_this());
    return;
  }
  cell->prune_feeds();
  std::weak_ptr<Feed>& known = cell->feeds[{name, exact, is_observer}];
  std::shared_ptr<Feed> shared = known.lock();
  if (shared == nullptr || shared->cell_id != cell_id) {
    shared = make_feed(after);
    known = shared;
  } else if (shared->cursor > after) {
    // What the others were told meanwhile came before this watch did.
    const std::lock_guard lock(mutex);
    told = cursor = shared->cursor;
  }
  shared->join(shared_from_this());
}

// Not under the mutex: a callback may close the watch.
void WatchState::call_back(const EventsPage& page) {
  const auto self = shared_from_this();  // or drop it
  for (const Event& event : page.events) {
    {
      const std::lock_guard lock(mutex);
      if (over || dropped) break;
      if (event.revision <= cursor) continue;
      told = cursor = event.revision;
    }
    on_event(event);
  }
  const std::lock_guard lock(mutex);
  if (over) {
    feed.reset();
  } else {
    told = cursor = std::max(cursor, page.upto);
  }
}

void WatchState::take(const EventsPage& page) {
  if (on_event) return call_back(page);
  const std::lock_guard lock(mutex);
  if (over) {
    feed.reset();
    return;
  }
  for (const Event& event : page.events) {
    if (event.revision <= cursor) continue;  // it joined later
    if (queue.size() >= kMaxQueued) {
      stopped = true;
      feed.reset();
      return;
    }
    queue.push_back(event);
    cursor = event.revision;
  }
  cursor = std::max(cursor, page.upto);
  if (queue.empty()) told = cursor;
}

void WatchState::wake() {
  std::vector<std::function<void()>> callbacks;
  {
    const std::lock_guard lock(mutex);
    if (queue.empty() && !over) return;
    callbacks.swap(ready_callbacks);
  }
  changed.notify_all();
  for (const auto& ready : callbacks) {
    if (ready && !dropped) ready();
  }
}

void WatchState::when_ready(std::function<void()> ready) {
  cell->check_fork();
  {
    const std::lock_guard lock(mutex);
    ready_callbacks.push_back(std::move(ready));
  }
  wake();
}

bool WatchState::closed() const {
  if (cell->forked()) return true;
  const std::lock_guard lock(mutex);
  return over && queue.empty();
}

void WatchState::resume_with(Event first, uint64_t of_cell) {
  const uint64_t after = first.revision;
  {
    const std::lock_guard lock(mutex);
    if (over) return;
    queue.push_back(std::move(first));
  }
  cell_id = of_cell;
  begin(after, false);
  wake();
}

void WatchState::fail(const Error& why) {
  if (on_gap != nullptr && why.code() == Code::compacted) {
    feed.reset();
    return on_gap(weak_from_this());
  }
  {
    const std::lock_guard lock(mutex);
    feed.reset();
    if (std::exchange(over, true)) return;  // closed
    // A cell that was closed here is no surprise to who closed it.
    if (why.code() != Code::cancelled) error = why;
  }
  wake();
  if (on_end && !dropped) on_end(why);
}

std::optional<Event> WatchState::next(std::optional<nanoseconds> timeout) {
  cell->check_may_wait();
  std::unique_lock lock(mutex);
  const auto due = [this] { return !queue.empty() || over; };
  if (!timeout || *timeout > nanoseconds::max() / 2) {  // the sum with the clock would overflow
    changed.wait(lock, due);
  } else if (!changed.wait_for(lock, std::max(*timeout, nanoseconds::zero()), due)) {
    return std::nullopt;
  }
  if (queue.empty()) {
    if (error) throw Error(*error);
    return std::nullopt;
  }
  Event event = std::move(queue.front());
  queue.pop_front();
  told = queue.empty() && !stopped ? std::max(cursor, event.revision) : event.revision;
  const bool goes_on = stopped && !over && queue.empty();
  if (!goes_on) return event;
  stopped = false;  // one goes on
  const uint64_t after = cursor;
  lock.unlock();
  cell->run([self = shared_from_this(), after] { self->begin(after, false); });
  return event;
}

bool WatchState::comes_next(uint64_t revision, std::string_view type) const {
  const std::lock_guard lock(mutex);
  return !queue.empty() && queue.front().revision == revision && queue.front().type == type;
}

void WatchState::close() {
  if (cell->forked()) return;
  {
    const std::lock_guard lock(mutex);
    if (over) return;
    over = true;
    queue.clear();
  }
  wake();
  cell->engine->run([self = shared_from_this()] {
    if (const auto left = std::exchange(self->feed, nullptr)) left->leave(self.get());
  });
}

void begin_from_now(const std::shared_ptr<WatchState>& watch,
                    Callback<std::shared_ptr<WatchState>> done) {
  auto begin = [watch](const EventsPage& now) {
    watch->cell_id = watch->cell->engine->core().router().cell_id();
    watch->begin(now.upto, true);
    return watch;
  };
  watch->cell->start(reading(client::EventsRequest{.from_now = true}),
                     report_as<client::EventsResponse>(std::move(done), std::move(begin)));
}

}  // namespace detail

// -- the public handles ---------------------------------------------------------------------------

namespace {

void begin_watch(const std::shared_ptr<detail::WatchState>& watch,
                 std::optional<uint64_t> from_revision) {
  if (!from_revision) {
    using State = std::shared_ptr<detail::WatchState>;
    detail::wait_for_value<State>(*watch->cell, [&](Callback<State> done) {
      detail::begin_from_now(watch, std::move(done));
    });
    return;
  }
  const uint64_t after = std::max<uint64_t>(*from_revision, 1) - 1;
  if (!watch->cell->run([watch, after] { watch->begin(after, false); })) {
    throw detail::to_error(client::cell_closed());
  }
}

}  // namespace

Watch Cell::watch(std::string_view prefix, std::optional<uint64_t> from_revision, bool exact) {
  return watch_each(prefix, {}, from_revision, exact);
}

void Cell::watch_async(std::string_view prefix, std::optional<uint64_t> from_revision, bool exact,
                       Callback<Watch> done) {
  auto state = client::make_process_bound<detail::WatchState>(state_, std::string(prefix), exact);
  if (from_revision) {
    begin_watch(state, from_revision);
    return detail::or_ignore(std::move(done))(Watch(std::move(state)), nullptr);
  }
  using State = std::shared_ptr<detail::WatchState>;
  const auto to_handle = [](State begun) { return Watch(std::move(begun)); };
  detail::begin_from_now(state, detail::converting<State>(std::move(done), to_handle));
}

Watch Cell::watch_each(std::string_view prefix, std::function<void(const Event&)> on_event,
                       std::optional<uint64_t> from_revision, bool exact,
                       std::function<void(const Error&)> on_end) {
  state_->check_fork();
  auto watch = client::make_process_bound<detail::WatchState>(state_, std::string(prefix), exact);
  watch->on_event = std::move(on_event);
  watch->on_end = std::move(on_end);
  begin_watch(watch, from_revision);
  return Watch(std::move(watch));
}

// The handles have a count of their own, since the engine may keep the state a little longer.
Watch::Watch(std::shared_ptr<detail::WatchState> state) : state_(std::move(state)) {
  state_ = {state_.get(), [kept = state_](detail::WatchState*) { kept->dropped = true; }};
}

std::optional<Event> Watch::next(std::optional<nanoseconds> timeout) {
  return state_->next(timeout);
}

void Watch::when_ready(std::function<void()> ready) {
  state_->when_ready(std::move(ready));
}

bool Watch::closed() const {
  return state_->closed();
}

uint64_t Watch::revision() const {
  state_->cell->check_fork();
  const std::lock_guard lock(state_->mutex);
  return state_->told;
}

void Watch::close() {
  state_->close();
}

}  // namespace holdfast
