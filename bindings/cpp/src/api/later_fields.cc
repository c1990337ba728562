// Accessors for the fields that public result structs store in `spare.more` (see spare.h).
#include "rpc/results/later_fields.h"

namespace holdfast {

std::vector<uint32_t> permit_numbers_of(const Holder& holder) {
  return rpc::later_fields<rpc::HoldLists>(holder).permit_numbers;
}

std::vector<uint32_t> permit_numbers_of(const Event& event) {
  return rpc::later_fields<rpc::HoldLists>(event).permit_numbers;
}

Protection protection_of(const NodeStatus& node) {
  return rpc::later_fields<rpc::NodeTexts>(node).protection;
}

std::string timer_trouble_of(const NodeStatus& node) {
  return rpc::later_fields<rpc::NodeTexts>(node).timer_trouble;
}

std::string certificate_of(const NodeStatus& node) {
  return rpc::later_fields<rpc::NodeTexts>(node).certificate;
}

std::vector<Finding> findings_of(const CellStatus& status) {
  return rpc::later_fields<rpc::CellLists>(status).findings;
}

}  // namespace holdfast
