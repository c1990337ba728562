// What nodes tell about the past, the record and who waits for whom, into what callers see.
#include "bindings/cpp/src/wire/infos.h"
#include "rpc/results/from_wire.h"
#include "rpc/wire/convert.h"
#include "rpc/wire/wire_text.h"

namespace holdfast::client {

namespace {

using rpc::detail::text;

SqlValue value_of(wire::SqlValue::Reader from) {
  switch (from.which()) {
    case wire::SqlValue::INTEGER: return from.getInteger();
    case wire::SqlValue::REAL: return from.getReal();
    case wire::SqlValue::TEXT: return text(from.getText());
    case wire::SqlValue::BLOB:
      return std::vector<unsigned char>(from.getBlob().begin(), from.getBlob().end());
    case wire::SqlValue::NULL_: break;
  }
  return std::monostate();
}

}  // namespace

Response events_page(wire::Cell::EventsResults::Reader from) {
  if (from.hasError()) return rpc::read_error(from.getError());
  EventsResponse page;
  page.events.reserve(from.getEvents().size());
  for (auto event : from.getEvents()) page.events.push_back(rpc::event_info(event));
  page.upto = from.getUpto();
  page.revision = from.getRevision();
  page.rules_version = from.getRulesVersion();
  return page;
}

Response sql_rows(wire::Cell::SqlResults::Reader from) {
  if (from.hasError()) return rpc::read_error(from.getError());
  SqlRows rows;
  for (auto column : from.getColumns()) rows.columns.push_back(text(column));
  for (auto row : from.getRows()) {
    auto& values = rows.rows.emplace_back();
    for (auto value : row.getValues()) values.push_back(value_of(value));
  }
  rows.more = from.getMore();
  rows.cell_time_ms = from.getCellTimeMs();
  return rows;
}

Response why_told(wire::Cell::WhyResults::Reader from, std::string name) {
  if (from.hasError()) return rpc::read_error(from.getError());
  return rpc::why_info(from, std::move(name));
}

}  // namespace holdfast::client
