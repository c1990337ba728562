// Which cell was made of which (--force-new-cell, `lockctl snapshot restore`).
//
// The upper half of an id names a family. A new cell takes the family of the old cell's id. So a
// node knows every descendant of its cell, through any number of generations and changes of
// members, and needs nothing but its own cell's id.
//
// Older releases give a new cell a random id, and their backups don't name the cell. For them the
// incarnations carry a family too: a forced node keeps its incarnation, and a restored node takes
// the family of the directory from which the backup came.
#pragma once

#include "lockcore/base/ids.h"

namespace holdfast::base {

constexpr int kFamilyShift = 32;

// Another cell id or incarnation of the same family as `origin`.
template <class Tag>
constexpr Id<Tag> descendant_of(Id<Tag> origin, uint64_t random) {
  const Id<Tag> drawn{origin.value >> kFamilyShift << kFamilyShift | (random >> kFamilyShift) | 1};
  return drawn != origin ? drawn : Id<Tag>{drawn.value ^ 2};
}

// Never by accident: that is one chance in four thousand million. 0 has no kin.
template <class One, class Other>
constexpr bool are_kin(Id<One> one, Id<Other> other) {
  return one && other && one.value >> kFamilyShift == other.value >> kFamilyShift;
}

}  // namespace holdfast::base
