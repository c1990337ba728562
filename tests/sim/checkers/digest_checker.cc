#include "tests/sim/checkers/digest_checker.h"

#include <concepts>
#include <tuple>
#include <utility>

#include "lockcore/locks/digest.h"

namespace holdfast::sim {
namespace {

template <class Type, class... Types>
concept OneOf = (std::same_as<Type, Types> || ...);

// By structured bindings: a row that gets another field doesn't compile until it is looked at too.
auto fields(OneOf<base::Ballot, base::AnswerKey, base::AnswerRow, base::PolicyKey, base::RuleKey,
                  std::pair<uint64_t, uint64_t>> auto& row) {
  auto& [a, b] = row;
  return std::tie(a, b);
}
auto fields(OneOf<base::SequenceRow> auto& row) {
  auto& [a, b, c] = row;
  return std::tie(a, b, c);
}
auto fields(OneOf<base::QuotaLimits, base::Member, base::RuleRow> auto& row) {
  auto& [a, b, c, d] = row;
  return std::tie(a, b, c, d);
}
auto fields(OneOf<base::PolicyRow> auto& row) {
  auto& [a, b, c, d, e] = row;
  return std::tie(a, b, c, d, e);
}
auto fields(OneOf<base::KeyRow, base::ClientRow> auto& row) {
  auto& [a, b, c, d, e, f] = row;
  return std::tie(a, b, c, d, e, f);
}
auto fields(OneOf<base::ForcedHoldRow> auto& row) {
  auto& [a, b, c, d, e, f, g, h] = row;
  return std::tie(a, b, c, d, e, f, g, h);
}
auto fields(OneOf<base::Owner> auto& row) {
  auto& [a, b, c, d, e, f, g, h, i] = row;
  return std::tie(a, b, c, d, e, f, g, h, i);
}
auto fields(OneOf<base::LockRow> auto& row) {
  auto& [a, b, c, d, e, f, g, h, i, j] = row;
  return std::tie(a, b, c, d, e, f, g, h, i, j);
}
auto fields(OneOf<base::MetaRow> auto& row) {
  auto& [a, b, c, d, e, f, g, h, i, j, k] = row;
  return std::tie(a, b, c, d, e, f, g, h, i, j, k);
}
auto fields(OneOf<base::StateRows> auto& row) {
  auto& [a, b, c, d, e, f, g, h, i, j, k, l, m] = row;
  return std::tie(a, b, c, d, e, f, g, h, i, j, k, l, m);
}
auto fields(OneOf<base::HoldRow> auto& row) {
  auto& [a, b, c, d, e, f, g, h, i, j, k, l, m, n] = row;
  return std::tie(a, b, c, d, e, f, g, h, i, j, k, l, m, n);
}
auto fields(OneOf<base::WaiterRow> auto& row) {
  auto& [a, b, c, d, e, f, g, h, i, j, k, l, m, n, o] = row;
  return std::tie(a, b, c, d, e, f, g, h, i, j, k, l, m, n, o);
}
auto fields(OneOf<base::LeaseRow> auto& row) {
  auto& [a, b, c, d, e, f, g, h, i, j, k, l, m, n, o, p, q] = row;
  return std::tie(a, b, c, d, e, f, g, h, i, j, k, l, m, n, o, p, q);
}
auto fields(base::Principal& who) {
  auto& [name, groups, certificate, local_admin, expired] = who;  // the last one is never stored
  return std::tie(name, groups, certificate, local_admin);
}
auto fields(base::Config& config) {
  auto& [cell, version, members, removed, level] = config;  // the cell's id is no part of the state
  return std::tie(version, members, removed, level);
}

class FieldChanger {
 public:
  FieldChanger(base::StateRows rows, base::Random random)
      : rows_(std::move(rows)), digest_(locks::digest_of(rows_)), random_(random) {}

  std::optional<std::string> run() {
    change(rows_, "StateRows");
    return missed_;
  }

 private:
  template <class Field>
  void try_other(Field& field, Field other, const std::string& path) {
    std::swap(field, other);
    if (locks::digest_of(rows_) == digest_) missed_ = path;
    std::swap(field, other);
  }
  template <class Field>
  void change(Field& field, const std::string& path) {
    if constexpr (std::is_scalar_v<Field>) {
      try_other(field, static_cast<Field>(static_cast<uint64_t>(field) ^ 1), path);
    } else {
      int index = 0;
      const auto next = [&](auto& each) {
        change(each, path + ", field " + std::to_string(++index));
      };
      std::apply([&](auto&... each) { (next(each), ...); }, fields(field));
    }
  }
  template <class Tag>
  void change(base::Id<Tag>& id, const std::string& path) {
    change(id.value, path);
  }
  template <class Row>
  void change(std::vector<Row>& table, const std::string& path) {
    if (!table.empty()) change(table[random_.below(table.size())], path);
  }
  void change(std::string& text, const std::string& path) {
    text.empty() ? try_other(text, std::string("x"), path) : change(text.back(), path);
  }
  // One without a name has nothing else either.
  void change(base::Principal& who, const std::string& path) {
    who.is_named() ? change<base::Principal>(who, path) : change(who.name, path);
  }
  void change(base::RareText& text, const std::string& path) {
    try_other(text, base::RareText("another note"), path);
  }
  void change(base::Secret& secret, const std::string& path) {
    try_other(secret, base::Secret("another secret"), path);
  }
  void change(std::shared_ptr<const base::Owner>& owner, const std::string& path) {
    const auto copy = std::make_shared<base::Owner>(*owner);
    owner = copy;
    change(*copy, path);
  }

  base::StateRows rows_;
  const uint64_t digest_;
  base::Random random_;
  std::optional<std::string> missed_;
};

}  // namespace

std::optional<std::string> field_outside_digest(base::StateRows rows, base::Random random) {
  return FieldChanger(std::move(rows), random).run();
}

}  // namespace holdfast::sim
