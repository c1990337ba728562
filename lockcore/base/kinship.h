// Tells whether one cell was created from another, by --force-new-cell or a restore.
//
// The upper half of a cell's id identifies its *family*, and a new cell inherits it from the old
// cell. So a node can recognize every descendant of its cell from its own cell's id alone, after
// any number of generations and membership changes.
//
// Older releases give a new cell a random id, and their backups don't name the cell. To cover them,
// incarnations (data directory ids) carry a family too: a forced node keeps its incarnation, and a
// restored node inherits the family of the directory from which the backup came.
#pragma once

#include "lockcore/base/ids.h"

namespace holdfast::base {

constexpr int kFamilyShift = 32;
// S5: a new cell's revisions start about 2^30 or more above those of its backup. This is less than
// that jump, and far more than the number of events that a history keeps (S7).
constexpr uint64_t kRevisionGap = uint64_t{1} << 28;

// Another cell id or incarnation of the same family as `origin`.
template <class Tag>
constexpr Id<Tag> descendant_of(Id<Tag> origin, uint64_t random) {
  const Id<Tag> drawn{origin.value >> kFamilyShift << kFamilyShift | (random >> kFamilyShift) | 1};
  return drawn != origin ? drawn : Id<Tag>{drawn.value ^ 2};
}

// Whether two ids are in the same family. Unrelated ids match with probability 2^-32. 0 never does.
template <class One, class Other>
constexpr bool are_kin(Id<One> one, Id<Other> other) {
  return one && other && one.value >> kFamilyShift == other.value >> kFamilyShift;
}

}  // namespace holdfast::base
