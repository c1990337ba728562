// Oracle over the digest, by which `lockctl check` and the other oracles compare states: it covers
// every field of every table. Two states that differ in a field that it left out would pass as
// equal.
#pragma once

#include <optional>
#include <string>

#include "lockcore/base/random.h"
#include "lockcore/base/state_rows.h"

namespace holdfast::sim {

// Changes each field of one row of each table in turn. Names a field that leaves the digest as it
// is.
std::optional<std::string> field_outside_digest(base::StateRows rows, base::Random random);

}  // namespace holdfast::sim
