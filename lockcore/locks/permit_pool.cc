#include "lockcore/locks/permit_pool.h"

#include <iterator>
#include <utility>

#include "lockcore/base/assert.h"

namespace holdfast::locks {

std::vector<uint32_t> PermitPool::take_lowest(uint32_t count) {
  std::vector<uint32_t> numbers(count);
  for (uint32_t& number : numbers) {
    const bool has_zero = !runs_.empty() && runs_.begin()->first == 0;
    number = has_zero ? static_cast<uint32_t>(runs_.begin()->second) : 0;
    take(number);
  }
  return numbers;
}

bool PermitPool::take(uint32_t number) {
  auto after = runs_.upper_bound(number);
  const auto before = after == runs_.begin() ? runs_.end() : std::prev(after);
  if (before != runs_.end() && before->second > number) return false;
  uint64_t end = uint64_t{number} + 1;
  if (after != runs_.end() && after->first == end) {
    end = after->second;
    after = runs_.erase(after);
  }
  if (before != runs_.end() && before->second == number) {
    before->second = end;
  } else {
    runs_.emplace_hint(after, number, end);
  }
  return true;
}

void PermitPool::give_back(uint32_t number) {
  const auto after = runs_.upper_bound(number);
  HF_ASSERT(after != runs_.begin());
  const auto run = std::prev(after);
  HF_ASSERT(number < run->second);
  const uint64_t end = std::exchange(run->second, number);
  if (run->first == number) runs_.erase(run);
  const uint64_t next = uint64_t{number} + 1;
  if (next < end) runs_.emplace_hint(after, next, end);
}

}  // namespace holdfast::locks
