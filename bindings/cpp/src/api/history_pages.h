// Reading the history page by page while it grows at its end, and its beginning is given up.
#pragma once

#include <holdfast/holdfast.h>

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <utility>

namespace holdfast::detail {

// The error for a cursor that belongs to another cell.
inline Error cell_replaced(uint64_t first_revision) {
  const std::string oldest = std::to_string(first_revision);
  return {Code::compacted,
          "the cell was restored or replaced, so read its state again: the new cell begins with "
          "revision " +
              oldest,
          {{"oldest", oldest}}};
}

// Says which page to read next.
class HistoryCursor {
 public:
  explicit HistoryCursor(EventsQuery query)
      : query_(std::move(query)), is_all_(query_.after == 0) {}

  const EventsQuery& query() const { return query_; }

  // Revisions never decrease within a cell. Reading on would never reach the end.
  bool is_of_another_cell(const EventsPage& page) const { return end_ && page.revision < *end_; }

  // Tells the page's events. Returns the last revision of the history if this was its last page.
  std::optional<uint64_t> on_page(const EventsPage& page,
                                  const std::function<void(const Event&)>& take) {
    if (!end_) end_ = page.revision;
    for (const Event& event : page.events) {
      if (take && event.revision <= *end_) take(event);
    }
    query_.after = page.upto;
    return page.upto >= *end_ ? end_ : std::nullopt;
  }

  // True: the error is a gap, and reading goes on behind it.
  bool skip_gap(const Error& error) {
    if (error.code() != Code::compacted || !is_all_ || query_.after == 0) return false;
    query_.after = 0;  // from what is the oldest now: all of it is newer than what was told
    return true;
  }

 private:
  EventsQuery query_;
  bool is_all_;
  std::optional<uint64_t> end_;
};

// As Cell::read_history; `read` gives a page.
template <class Read>
uint64_t read_pages_of_history(const Read& read, EventsQuery query,
                               const std::function<void(const Event&)>& take,
                               const std::function<void()>& on_gap) {
  HistoryCursor cursor(std::move(query));
  for (;;) {
    EventsPage page;
    try {
      page = read(cursor.query());
    } catch (const Error& error) {
      if (!cursor.skip_gap(error)) throw;
      if (on_gap) on_gap();
      continue;
    }
    if (cursor.is_of_another_cell(page)) throw cell_replaced(1);
    if (const auto end = cursor.on_page(page, take)) return *end;
  }
}

}  // namespace holdfast::detail
