// The permit numbers of one semaphore that are taken, by holds or by a lock-delay (M4).
#pragma once

#include <cstdint>
#include <map>
#include <vector>

namespace holdfast::locks {

class PermitPool {
 public:
  // Takes the lowest free numbers, and returns them in ascending order.
  std::vector<uint32_t> take_lowest(uint32_t count);
  bool take(uint32_t number);  // false: it is taken already
  void give_back(uint32_t number);

  bool empty() const { return runs_.empty(); }
  bool operator==(const PermitPool&) const = default;

 private:
  // Maps the start of each run of taken numbers to its exclusive end. Runs are never adjacent.
  std::map<uint64_t, uint64_t> runs_;
};

}  // namespace holdfast::locks
