// The cell's results as dicts. Each key names a field of the dataclass that the package makes of
// it.
#pragma once

#include <holdfast/holdfast.h>
#include <pybind11/pybind11.h>

#include <optional>
#include <vector>

namespace holdfast::python {

pybind11::object to_python(const Blocker& blocker);
pybind11::object to_python(const CellStatus& status);
pybind11::object to_python(const Drain& drain);
pybind11::object to_python(const ::holdfast::Event& event);
pybind11::object to_python(const Holder& holder);
pybind11::object to_python(const Identity& identity);
pybind11::object to_python(const KeyValue& pair);
pybind11::object to_python(const Leader& leader);
pybind11::object to_python(const LeaseInfo& lease);
pybind11::object to_python(const LockInfo& lock);
pybind11::object to_python(const NodeStatus& node);
pybind11::object to_python(const Owner& owner);
pybind11::object to_python(const Quota& quota);
pybind11::object to_python(const QuotaLimits& limits);
pybind11::object to_python(const TxnOpResult& result);
pybind11::object to_python(const TxnResult& result);
pybind11::object to_python(const Waiter& waiter);
pybind11::object to_python(const Why& why);

template <class Row>
pybind11::object to_python(const std::optional<Row>& row) {
  return row ? to_python(*row) : pybind11::none();
}

template <class Row>
pybind11::object to_python(const std::vector<Row>& rows) {
  pybind11::list list;
  for (const Row& row : rows) list.append(to_python(row));
  return list;
}

// For pending_value().
inline constexpr auto kToPython = [](const auto& value) { return to_python(value); };

// CLOCK_BOOTTIME seconds.
double to_seconds(Deadline deadline);
double to_seconds(nanoseconds duration);

}  // namespace holdfast::python
