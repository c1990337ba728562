// The texts and lists that public results gained after their layout was fixed. They live behind
// `spare.more` (spare.h). The wire sets them, and functions of holdfast.h read them.
#pragma once

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "rpc/results/results.h"

namespace holdfast::rpc {

// Behind a Holder or an Event.
struct HoldLists {
  std::vector<uint32_t> permit_numbers;
};
// Behind a NodeStatus.
struct NodeTexts {
  Protection protection;
  std::string timer_trouble;
  std::string certificate;
};
// Behind a CellStatus.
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

// Copies of `node` keep the texts that they have. The reference is good until the next call.
inline NodeTexts& edit_texts(NodeStatus& node) {
  const auto texts = std::make_shared<NodeTexts>(later_fields<NodeTexts>(node));
  node.spare.more = texts;
  return *texts;
}

}  // namespace holdfast::rpc
