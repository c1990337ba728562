// Cell: what happened, and why somebody waits.
#include <holdfast/holdfast.h>

#include "bindings/cpp/src/api/cell_state.h"
#include "bindings/cpp/src/api/history_pages.h"
#include "bindings/cpp/src/api/reading.h"

namespace holdfast {

namespace {

struct HistoryRead {
  Cell cell;
  detail::HistoryCursor cursor;
  Callback<std::vector<Event>> done;
  std::vector<Event> events;
};

void read_on(const std::shared_ptr<HistoryRead>& read) {
  auto on_page = [read](std::optional<EventsPage> page, const Error* error) {
    if (!page) {
      if (!read->cursor.skip_gap(*error)) return read->done(std::nullopt, error);
      read->events.clear();
    } else if (read->cursor.is_of_another_cell(*page)) {
      const Error replaced = detail::cell_replaced(1);
      return read->done(std::nullopt, &replaced);
    } else if (read->cursor.on_page(*page,
                                    [&](const Event& one) { read->events.push_back(one); })) {
      return read->done(std::move(read->events), nullptr);
    }
    read_on(read);
  };
  read->cell.events_async(read->cursor.query(), std::move(on_page));
}

}  // namespace

EventsPage Cell::events(const EventsQuery& query) {
  return detail::wait_for_value<EventsPage>(
      *state_, [&](Callback<EventsPage> done) { events_async(query, std::move(done)); });
}

void Cell::events_async(const EventsQuery& query, Callback<EventsPage> done) {
  const auto to_page = [](EventsPage page) { return page; };
  state_->start(detail::reading(client::EventsRequest{query}),
                detail::report_as<client::EventsResponse>(std::move(done), to_page));
}

uint64_t Cell::read_history(EventsQuery query, const std::function<void(const Event&)>& take,
                            const std::function<void()>& on_gap) {
  return detail::read_pages_of_history([this](const EventsQuery& page) { return events(page); },
                                       std::move(query), take, on_gap);
}

void Cell::history_async(EventsQuery query, Callback<std::vector<Event>> done) {
  read_on(std::make_shared<HistoryRead>(HistoryRead{
      *this, detail::HistoryCursor(std::move(query)), detail::or_ignore(std::move(done)), {}}));
}

std::vector<Event> Cell::history(EventsQuery query) {
  using Events = std::vector<Event>;
  return detail::wait_for_value<Events>(
      *state_, [&](Callback<Events> done) { history_async(std::move(query), std::move(done)); });
}

SqlRows Cell::sql(std::string_view query) {
  return sql(query, {});
}

// NOLINTNEXTLINE(performance-unnecessary-value-param): by value, as for the other reads
SqlRows Cell::sql(std::string_view query, ReadOptions options) {
  return detail::read_now<SqlRows>(*state_, client::SqlRequest{std::string(query), options.stale});
}

void Cell::why_async(std::string_view name, Callback<Why> done) {
  if (name.empty()) throw Error(Code::invalid_argument, "the name of a lock is missing");
  state_->start(detail::reading(client::WhyRequest{std::string(name), {}}),
                detail::report_value(std::move(done)));
}

Why Cell::why(std::string_view name) {
  return detail::wait_for_value<Why>(*state_,
                                     [&](Callback<Why> done) { why_async(name, std::move(done)); });
}

Why Cell::why_lease(std::string_view id) {
  return detail::read_now<Why>(*state_, client::WhyRequest{{}, detail::lease_named(id)});
}

}  // namespace holdfast
