// KeyObserver: reports the changes of a Mirror.
#include <holdfast/holdfast.h>

#include <utility>

#include "bindings/cpp/src/api/cell_state.h"
#include "bindings/cpp/src/api/mirror.h"

namespace holdfast {
namespace detail {

struct KeyObserverState {
  KeyObserverState(std::shared_ptr<CellState> of_cell, std::string_view prefix)
      : cell(std::move(of_cell)),
        mirror(std::make_shared<Mirror>(*cell->engine, std::string(prefix), ReadOptions{},
                                        Mirror::Use::kObserver)) {
    cell->run([] {});  // starts the engine's thread, which may throw, so that close() can't
  }
  ~KeyObserverState() { close(); }

  void close() const {
    cell->engine->run([closing = mirror] { closing->close(); });
  }

  const std::shared_ptr<CellState> cell;
  const std::shared_ptr<Mirror> mirror;
};

namespace {

using KeyChanges = std::vector<KeyChange>;

void report_next_changes(const std::shared_ptr<Mirror>& mirror, Callback<KeyChanges> done) {
  mirror->update([mirror, done = std::move(done)](const Error* error) mutable {
    if (error != nullptr) {
      return done(std::nullopt, error->code() == Code::cancelled ? nullptr : error);
    }
    if (auto changes = mirror->take_changes()) return done(std::move(changes), nullptr);
    report_next_changes(mirror, std::move(done));
  });
}

}  // namespace

}  // namespace detail

KeyObserver Cell::observe_keys(std::string_view prefix) {
  return KeyObserver(client::make_process_bound<detail::KeyObserverState>(state_, prefix));
}

KeyObserver::KeyObserver(std::shared_ptr<detail::KeyObserverState> state)
    : state_(std::move(state)) {}

std::optional<std::vector<KeyChange>> KeyObserver::next() {
  return detail::wait_for_optional<detail::KeyChanges>(
      *state_->cell, [&](Callback<detail::KeyChanges> done) { next_async(std::move(done)); });
}

void KeyObserver::next_async(Callback<std::vector<KeyChange>> done) {
  done = detail::or_ignore(std::move(done));
  auto begin = [mirror = state_->mirror](Callback<detail::KeyChanges> taken) {
    if (!mirror->is_updating()) return detail::report_next_changes(mirror, std::move(taken));
    const Error error(Code::invalid_argument, "another call is already waiting on this observer");
    taken(std::nullopt, &error);
  };
  if (!state_->cell->run(std::move(begin), done)) done(std::nullopt, nullptr);
}

void KeyObserver::close() {
  if (!state_->cell->forked()) state_->close();
}

}  // namespace holdfast
