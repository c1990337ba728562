// The methods of Cell for access rules and for the caller's identity.
#include <holdfast/holdfast.h>

#include "bindings/cpp/src/api/cell_state.h"
#include "bindings/cpp/src/api/commanding.h"
#include "bindings/cpp/src/api/reading.h"

namespace holdfast {

static_assert(static_cast<int>(Right::admin) == static_cast<int>(base::Right::kAdmin));

std::string_view right_name(Right right) {
  return base::right_name(static_cast<base::Right>(right));
}

Proven proven_of(const Owner& owner) {
  return owner.spare.more ? *static_cast<const Proven*>(owner.spare.more.get()) : Proven{};
}

void Cell::set_rule(std::string_view who, std::string_view prefix, Right right) {
  const locks::SetRule body{{std::string(prefix), std::string(who)},
                            static_cast<base::Right>(right)};
  detail::wait_for_finished(
      *state_, [&](Finished done) { detail::send_command(*state_, body, std::move(done)); });
}

bool Cell::remove_rule(std::string_view who, std::string_view prefix) {
  const locks::SetRule body{.key = {std::string(prefix), std::string(who)}, .remove = true};
  return detail::wait_for_value<bool>(*state_, [&](Callback<bool> done) {
    detail::send_command(*state_, body, detail::was_there(std::move(done)));
  });
}

void Cell::enable_rules(bool enable) {
  detail::wait_for_finished(*state_, [&](Finished done) {
    detail::send_command(*state_, locks::EnableRules{enable}, std::move(done));
  });
}

Rules Cell::rules() {
  Rules all;
  for (client::RulesRequest request;;) {
    auto page = detail::read_now<client::RulesPage>(*state_, request);
    all.enabled = page.enabled;
    std::ranges::move(page.rules, std::back_inserter(all.rules));
    if (!page.next) return all;
    request.first = std::move(*page.next);
  }
}

void Cell::whoami_async(Callback<Identity> done) {
  state_->start(detail::reading(client::WhoamiRequest{}), detail::report_value(std::move(done)));
}

Identity Cell::whoami() {
  return detail::wait_for_value<Identity>(
      *state_, [&](Callback<Identity> done) { whoami_async(std::move(done)); });
}

}  // namespace holdfast
