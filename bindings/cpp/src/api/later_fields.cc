// Reading the fields that public results keep behind `spare.more`.
#include "bindings/cpp/src/core/later_fields.h"

namespace holdfast {

std::vector<uint32_t> permit_numbers_of(const Holder& holder) {
  return client::later_fields<client::HoldLists>(holder).permit_numbers;
}

std::vector<uint32_t> permit_numbers_of(const Event& event) {
  return client::later_fields<client::HoldLists>(event).permit_numbers;
}

std::string timer_trouble_of(const NodeStatus& node) {
  return client::later_fields<client::NodeTexts>(node).timer_trouble;
}

std::string certificate_of(const NodeStatus& node) {
  return client::later_fields<client::NodeTexts>(node).certificate;
}

}  // namespace holdfast
