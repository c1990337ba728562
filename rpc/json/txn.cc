#include "rpc/json/txn.h"

#include <algorithm>
#include <array>

#include "lockcore/base/lease_text.h"

namespace holdfast::rpc {
namespace {

// In the order of locks::Compare::Target and of locks::Relation.
constexpr std::array<std::string_view, 5> kTargetNames = {"value", "version", "revision", "create",
                                                          "holds"};
constexpr std::array<std::string_view, 4> kRelationNames = {"==", "!=", "<", ">"};

locks::Compare compare_from_json(const JsonPlace& place) {
  const char* const wanted =
      R"(an array like ["version","key","==",0]; the first may be value, version, revision, )"
      R"(create or holds, the third ==, !=, < or >)";
  if (!place.is(JsonValue::Kind::kArray)) place.must_be(wanted);
  const std::vector<JsonPlace> parts = place.items();
  if (parts.size() != 4) place.must_be(wanted);
  const auto target = std::ranges::find(kTargetNames, parts[0].text());
  const auto relation = std::ranges::find(kRelationNames, parts[2].text());
  if (target == kTargetNames.end() || relation == kRelationNames.end()) place.must_be(wanted);
  locks::Compare compare{parts[1].text(),
                         static_cast<locks::Compare::Target>(target - kTargetNames.begin()),
                         static_cast<locks::Relation>(relation - kRelationNames.begin())};
  if (compare.target == locks::Compare::Target::kValue) {
    compare.value = parts[3].bytes();
  } else {
    compare.number = parts[3].whole();
  }
  return compare;
}

locks::TxnOp operation_from_json(const JsonPlace& place) {
  using Kind = locks::TxnOp::Kind;
  const char* const wanted =
      R"(["get",KEY], ["delete",KEY], ["put",KEY,VALUE] or ["put",KEY,VALUE,LEASE]; )"
      R"("put-sequential" appends a number to the key)";
  if (!place.is(JsonValue::Kind::kArray)) place.must_be(wanted);
  const std::vector<JsonPlace> parts = place.items();
  if (parts.size() < 2 || parts.size() > 4) place.must_be(wanted);
  const std::string& verb = parts[0].text();
  if (parts.size() == 2 && verb == "get") return {Kind::kGet, parts[1].text()};
  if (parts.size() == 2 && verb == "delete") return {Kind::kDelete, parts[1].text()};
  const bool sequential = verb == "put-sequential";
  if (parts.size() == 2 || (verb != "put" && !sequential)) place.must_be(wanted);
  locks::TxnOp put{Kind::kPut, parts[1].text(), parts[2].bytes(), {}, sequential};
  if (parts.size() == 3 || parts[3].is(JsonValue::Kind::kNull)) return put;
  // An empty ID probably comes from an unset variable, and must not create a permanent key.
  const std::optional<base::LeaseId> lease = base::parse_lease(parts[3].text());
  if (!lease) parts[3].must_be("the id of a lease in hexadecimal, or null for none");
  put.lease = *lease;
  return put;
}

template <class Item>
std::vector<Item> list_from_json(const JsonPlace& object, std::string_view name,
                                 Item (*read)(const JsonPlace&)) {
  std::vector<Item> list;
  if (const std::optional<JsonPlace> field = object.field(name)) {
    for (const JsonPlace& item : field->items()) list.push_back(read(item));
  }
  return list;
}

}  // namespace

locks::Txn txn_from_json(const JsonPlace& object) {
  return {list_from_json(object, "compare", compare_from_json),
          list_from_json(object, "then", operation_from_json),
          list_from_json(object, "orelse", operation_from_json)};
}

}  // namespace holdfast::rpc
