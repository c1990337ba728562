// Round trips: what each step of the library costs in a calm cell whose hosts are equally far
// apart.
#pragma once

namespace holdfast::sim {

// Prints the counts. False: one of them isn't the promised one (docs/performance.md).
bool count_trips();

}  // namespace holdfast::sim
