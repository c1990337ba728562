// Strings and lists that were added to public result types after their layout was frozen. They are
// stored in `spare.more` (spare.h) when a response is decoded, and read by functions in holdfast.h.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "rpc/results/results.h"

namespace holdfast::rpc {

// The added fields of a Holder or an Event.
struct HoldLists {
  std::vector<uint32_t> permit_numbers;
};
// The added fields of a Blocker.
struct BlockerLists {
  struct NestedJob {
    std::string lease;
    Owner owner;
    std::string lock;  // that it holds or waits for; empty if it has none
  };
  // The jobs inside its parent through which it blocks that, from the outermost to the waiting one.
  std::vector<NestedJob> nested_jobs;
};
// The added fields of a LeaseInfo.
struct LeaseKeys {
  std::vector<std::string> names;
  std::optional<uint64_t> count;  // of all, since the list may be cut; nullopt: not reported
};
// The added fields of a NodeStatus.
struct NodeTexts {
  Protection protection;
  std::string timer_trouble;
  std::string certificate;
};
// The added fields of a CellStatus.
struct CellLists {
  std::vector<Finding> findings;
};

template <class Later, class Result>
Later later_fields(const Result& result) {
  return result.spare.more ? *static_cast<const Later*>(result.spare.more.get()) : Later{};
}

template <class HolderOrEvent>
void set_permit_numbers(HolderOrEvent& result, std::vector<uint32_t> numbers) {
  if (numbers.empty()) return;
  result.spare.more = std::make_shared<HoldLists>(HoldLists{std::move(numbers)});
}

// Copy-on-write: copies of `node` are unaffected. The reference is valid until the next call.
inline NodeTexts& edit_texts(NodeStatus& node) {
  const auto texts = std::make_shared<NodeTexts>(later_fields<NodeTexts>(node));
  node.spare.more = texts;
  return *texts;
}

}  // namespace holdfast::rpc
