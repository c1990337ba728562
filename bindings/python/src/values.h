// Results as Python's objects. A struct becomes a dict: each key names a field of the dataclass
// that the package makes of it.
#pragma once

#include <holdfast/holdfast.h>
#include <pybind11/pybind11.h>

#include <optional>
#include <type_traits>
#include <utility>
#include <vector>

namespace holdfast::python {

pybind11::object to_python(const Blocker& blocker);
pybind11::object to_python(const CellStatus& status);
pybind11::object to_python(const Drain& drain);
pybind11::object to_python(const ::holdfast::Event& event);
pybind11::object to_python(const Finding& finding);
pybind11::object to_python(const Holder& holder);
pybind11::object to_python(const Identity& identity);
pybind11::object to_python(const KeyChange& change);  // a tuple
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
// The key and the cell's revision; the keys alone.
pybind11::object to_python(const Cell::Dated<std::optional<KeyValue>>& found);
pybind11::object to_python(const Cell::Dated<std::vector<KeyValue>>& found);
// Objects of the classes in history.cc.
pybind11::object to_python(const Observer& observer);
pybind11::object to_python(const Watch& watch);
// Seconds. Those of a deadline are on CLOCK_BOOTTIME.
pybind11::object to_python(Deadline deadline);
pybind11::object to_python(milliseconds duration);
pybind11::object to_python(nanoseconds duration);
pybind11::object to_python(Mode mode);

// Numbers, texts, and objects of the extension's classes.
template <class T>
pybind11::object to_python(const T& value) {
  if constexpr (std::is_base_of_v<pybind11::object, T>) {
    return value;
  } else {
    return pybind11::cast(value);
  }
}

template <class First, class Second>
pybind11::object to_python(const std::pair<First, Second>& pair) {
  return pybind11::make_tuple(pair.first, pair.second);
}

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

}  // namespace holdfast::python
