// The rules of access: who gets which right, and what a change does to operations under way.
#include "tests/unit/lockcore/locks/model_rules.h"
#include "tests/unit/lockcore/locks/table_fixture.h"

#include "lockcore/base/random.h"

namespace holdfast::locks {
namespace {

using base::ErrorCode;
using base::Principal;
using base::Right;

const Principal kAlice{.name = "alice", .groups = {"@staff"}};
const Principal kRoot{.name = "unix:root", .local_admin = true};

RuleTable table_of(std::vector<base::RuleRow> rules) {
  RuleTable table;
  for (base::RuleRow& rule : rules) table.set(std::move(rule));
  return table;
}

struct NamedClient {
  NamedClient(TableFixture& of, Principal who) : cell(of), by(std::move(who)) {
    cell.apply({{{}, RegisterClient{}, by}});
    id = std::get<ClientRegistered>(cell.applied.replies.at(0).answer).client;
  }
  std::optional<Answer> send_as(uint64_t number, Body body) {
    cell.apply({{{id, number, 1, {}}, std::move(body), by}});
    return cell.answer_to(id, number);
  }
  std::optional<Answer> send(Body body) { return send_as(++last_number, std::move(body)); }
  base::LeaseId open() {
    return std::get<LeaseOpened>(
               send(OpenLease{0, 0, std::string(base::kSecretBytes, 's'), {}}).value())
        .lease;
  }

  TableFixture& cell;
  Principal by;
  base::ClientId id;
  uint64_t last_number = 0;
};

struct RuledTable : TableFixture {
  RuledTable() {
    REQUIRE(is<Done>(root.send(SetRule{{"a/", "@staff"}, Right::kUse})));
    REQUIRE(is<Done>(root.send(EnableRules{})));
  }
  NamedClient root{*this, kRoot};
  NamedClient alice{*this, kAlice};
};

std::string random_name(base::Random& random, size_t longest) {
  std::string name(random.below(longest + 1), ' ');
  for (char& letter : name) letter = "ab/.0"[random.below(5)];
  return name;
}

}  // namespace

TEST_CASE("rules: a prefix reaches a name only at a slash") {
  const RuleTable rules = table_of({{{"billing", "alice"}, Right::kUse}});
  for (const char* name : {"billing", "billing/", "billing/a/b"})
    CHECK(rules.judge(kAlice, name).right == Right::kUse);
  for (const char* name : {"", "bill", "billing2", "billing.x/a"})
    CHECK(rules.judge(kAlice, name).right == Right::kNone);
}

TEST_CASE("rules: a refusal names the missing right and the rule") {
  const RuleTable rules = table_of({{{"billing/", "@staff"}, Right::kRead}});
  CHECK(Rights(rules, kAlice).refuse(Right::kUse, "billing/ledger").value().message ==
        "alice may read billing/ledger but not use it (rule: @staff billing/ read)");
  CHECK(Rights(rules, kAlice).refuse(Right::kRead, "hr/pay").value().message ==
        "alice may not read hr/pay (no rule gives the right read)");
}

TEST_CASE("rules: verdicts, and walks that skip hidden names, agree with a scan") {
  base::Random random(7);
  for (int round = 0; round < 200; ++round) {
    RuleTable table;
    ModelRules model{true, {}};
    for (int i = 0; i < 8; ++i) {
      const base::RuleKey key{random_name(random, 3),
                              std::array{"alice", "@staff", "*"}[random.below(3)]};
      table.set({key, model.rules[key] = static_cast<Right>(random.below(4))});
    }
    std::map<std::string, int, std::less<>> names;
    for (int i = 0; i < 60; ++i) names[random_name(random, 5)];
    std::vector<std::string> walked, scanned;
    for (const auto& [name, ignored] : names) {
      REQUIRE(table.judge(kAlice, name).right == model.right_of(kAlice, name));
      if (model.may(kAlice, Right::kRead, name)) scanned.push_back(name);
    }
    const Rights rights(table, kAlice);
    for (auto at = rights.first_readable(names, names.begin()); at != names.end();
         at = rights.first_readable(names, std::next(at))) {
      walked.push_back(at->first);
    }
    REQUIRE(walked == scanned);
  }
}

TEST_CASE("rules: a prefix is readable exactly if a name under it is") {
  std::vector<std::string> names{""};
  for (size_t i = 0; names[i].size() < 5; ++i) {
    for (const char letter : {'a', 'b', '/', 'z'}) names.push_back(names[i] + letter);
  }
  std::erase_if(names, [](const std::string& name) { return validate_name(name).has_value(); });
  const std::array prefixes{"", "a", "a/", "ab", "a/a", "a/a/", "a/b", "b", "b/"};
  base::Random random(7);
  for (int round = 0; round < 200; ++round) {
    RuleTable table;
    for (int i = 0; i < 4; ++i) {
      table.set({{prefixes[random.below(prefixes.size())], random.chance(0.5) ? "alice" : "*"},
                 random.chance(0.5) ? Right::kRead : Right::kNone});
    }
    const Rights rights(table, kAlice);
    for (const char* prefix : prefixes) {
      const bool has_readable = std::ranges::any_of(names, [&](const std::string& name) {
        return name.starts_with(prefix) && rights.may_read(name);
      });
      REQUIRE(rights.refuse_prefix(prefix).has_value() != has_readable);
    }
  }
}

TEST_CASE("rules: a prefix may end inside a character") {
  for (const std::string name : {"\u00a1", "\u0800", "\ud7ff", "\U00010000", "\U0010ffff"}) {
    for (size_t length = 0; length <= name.size(); ++length) {
      CHECK_FALSE(validate_prefix(name.substr(0, length)).has_value());
    }
  }
  CHECK(validate_prefix("\xff").has_value());
}

TEST_CASE_FIXTURE(RuledTable, "rules: a key's event has the name that its client has now") {
  root.send(EnableRules{false});
  for (const char* name : {"alice", "bob"}) {
    alice.by.name = name;
    alice.send(Txn{{}, {{TxnOp::Kind::kPut, "a/k", "", {}, false}}, {}});
    CHECK(table.take_changes().events->back().owner->proven.name == name);
  }
}

TEST_CASE("rules: the index of bans agrees with the rules as they are set, changed and removed") {
  const Principal who{.name = "alice", .groups = {"@staff"}, .certificate = "cert:1"};
  const std::array<std::string, 4> by_precedence{"cert:1", "@staff", "alice", "@tls:any"};
  base::Random random(7);
  RuleTable table;
  for (int step = 0; step < 2000; ++step) {
    const base::RuleKey key{random.chance(0.7) ? "" : "a/",
                            random.chance(0.2) ? "*" : by_precedence[random.below(4)]};
    if (table.find(key) != nullptr && random.chance(0.4)) {
      table.remove(key);
    } else {
      table.set({key, static_cast<Right>(random.below(4))});
    }
    const base::RuleRow* first_ban = nullptr;
    for (const std::string& named : by_precedence) {
      const base::RuleRow* rule = table.find({"", named});
      if (first_ban == nullptr && rule != nullptr && rule->right == Right::kNone) first_ban = rule;
    }
    REQUIRE(table.ban_of(who) == first_ban);
  }
}

TEST_CASE_FIXTURE(RuledTable, "rules: a retry gets its first answer, though the right is gone") {
  // Why: A6. A refusal would say "no effect" of a lock that was granted.
  const Acquire acquire{alice.open(), {1}, {}, {{"a/x"}}};
  const base::Token token = token_of(alice.send(acquire));
  REQUIRE(is<Done>(root.send(SetRule{{"a/", "alice"}, Right::kRead})));
  CHECK(token_of(alice.send_as(alice.last_number, acquire)) == token);
  CHECK(table.refuse_renewal(acquire.lease, kAlice).has_value());
  CHECK(is<Done>(alice.send(Release{acquire.lease, "a/x", token})));
  CHECK_FALSE(table.refuse_renewal(acquire.lease, kAlice).has_value());
}

TEST_CASE_FIXTURE(RuledTable, "rules: a lease with a forbidden key gets no more time") {
  // Why: a leased key is how Patroni's primary holds its role.
  const base::LeaseId lease = alice.open();
  const auto put = [lease](const char* key) {
    return Txn{.then = {{.kind = TxnOp::Kind::kPut, .key = key, .lease = lease}}};
  };
  REQUIRE(is<TxnDone>(alice.send(put("a/leader"))));
  CHECK(code_of(root.send(put("not/hers"))) == ErrorCode::kPermissionDenied);
  CHECK_FALSE(table.refuse_renewal(lease, kAlice).has_value());
  REQUIRE(is<Done>(root.send(SetRule{{"a/leader", "alice"}, Right::kRead})));
  CHECK(table.refuse_renewal(lease, kAlice).has_value());
  CHECK(code_of(alice.send(SetLeaseTtl{lease, 3'600'000})) == ErrorCode::kPermissionDenied);
  REQUIRE(is<TxnDone>(root.send(Txn{.then = {{.kind = TxnOp::Kind::kDelete, .key = "a/leader"}}})));
  CHECK_FALSE(table.refuse_renewal(lease, kAlice).has_value());
}

TEST_CASE_FIXTURE(RuledTable, "rules: a sequential put needs every name that it may get") {
  REQUIRE(is<Done>(root.send(SetRule{{"a/n-0000000007", "alice"}, Right::kNone})));
  const auto put = [](const char* key) {
    return Txn{.then = {{.kind = TxnOp::Kind::kPut, .key = key, .sequential = true}}};
  };
  CHECK(code_of(alice.send(put("a/n-"))) == ErrorCode::kPermissionDenied);
  CHECK(is<TxnDone>(alice.send(put("a/m-"))));
}

TEST_CASE_FIXTURE(RuledTable, "rules: a deadlock doesn't name a lock that its caller can't read") {
  const base::LeaseId hers = alice.open(), his = root.open();
  REQUIRE(is<Granted>(alice.send(Acquire{hers, {1}, {1}, {{"a/1"}}})));
  REQUIRE(is<Granted>(root.send(Acquire{his, {1}, {1}, {{"a/2"}}})));
  const base::LeaseId third = root.open();
  REQUIRE(is<Granted>(root.send(Acquire{third, {1}, {1}, {{"secret/plan"}}})));
  REQUIRE_FALSE(root.send(Acquire{third, {2}, {1}, {{"a/1"}}}).has_value());
  REQUIRE_FALSE(root.send(Acquire{his, {2}, {1}, {{"secret/plan"}}}).has_value());
  const auto answer = alice.send(Acquire{hers, {2}, {1}, {{"a/2"}}});
  REQUIRE(code_of(answer) == ErrorCode::kDeadlock);
  std::string told = message_of(answer);
  for (const auto& [name, value] : std::get<base::Error>(*answer).detail) told += value;
  CHECK(told.find("a/1") != std::string::npos);
  CHECK(told.find("secret") == std::string::npos);
}

TEST_CASE_FIXTURE(RuledTable, "rules: a deputy sets rules only below a prefix with a slash") {
  REQUIRE(is<Done>(root.send(SetRule{{"a", "alice"}, Right::kAdmin})));
  CHECK(is<Done>(alice.send(SetRule{{"a/b/", "bob"}, Right::kUse})));
  for (const char* prefix : {"", "a", "a/b", "b/"}) {
    CHECK(code_of(alice.send(SetRule{{prefix, "bob"}, Right::kUse})) ==
          ErrorCode::kPermissionDenied);
  }
}

TEST_CASE_FIXTURE(TableFixture, "rules: nobody enables them who could not undo it") {
  NamedClient alice(*this, kAlice);
  CHECK(code_of(alice.send(EnableRules{})) == ErrorCode::kConflict);
  REQUIRE(is<Done>(alice.send(SetRule{{"", "@staff"}, Right::kAdmin})));
  CHECK(is<Done>(alice.send(EnableRules{})));
}

TEST_CASE("rules: @tls:any is the group of all callers with a certificate") {
  const Principal with{.name = "uri:spiffe://corp/job", .certificate = "cert:1"};
  const RuleTable rules = table_of({{{"a/", "@tls:any"}, Right::kUse},
                                    {{"a/b", "@tls:any"}, Right::kUse},
                                    {{"a/b", with.name}, Right::kRead}});
  CHECK(rules.judge(with, "a/x").right == Right::kUse);
  CHECK(rules.judge(with, "a/b").right == Right::kRead);
  CHECK_FALSE(Rights(rules, with).refuse_without_use().has_value());
  CHECK(rules.judge({}, "a/x").right == Right::kNone);
  CHECK(rules.judge({.name = "unix:bob"}, "a/x").right == Right::kNone);
}

TEST_CASE("rules: the names that level 5 introduced need that level") {
  for (const char* who : {"@tls:any", "uri:spiffe://corp/job", "dns:web-1.corp"}) {
    CHECK_FALSE(validate_rule({"", who}).has_value());
    CHECK(required_level(Body{SetRule{{"", who}}}) == base::kPermitNumbersLevel);
  }
  CHECK(required_level(Body{SetRule{{"", "@unix:ops"}}}) == base::kRulesLevel);
  for (const char* who : {"@tls:all", "tls:any", "uri:", "dns:", "@dns:a", "uri:a\nb"}) {
    CHECK(validate_rule({"", who}).has_value());
  }
}

TEST_CASE("rules: only the ban of its certificate cuts a node off, and none cuts root off") {
  const Principal node{
      .name = "holdfast-node", .groups = {"@corp", "cert:2"}, .certificate = "cert:1"};
  for (const std::string who : {"holdfast-node", "@corp", "@tls:any", "cert:1", "cert:2"}) {
    const RuleTable rules = table_of({{{"", who}, Right::kNone}, {{"", kRoot.name}, Right::kNone}});
    CHECK(rules.names(who));
    CHECK(rules.ban_of(node) != nullptr);
    CHECK((rules.ban_of_node(node) != nullptr) == who.starts_with("cert:"));
    CHECK(Rights(rules, kRoot).is_admin());
  }
}

TEST_CASE_FIXTURE(RuledTable, "rules: an expired certificate acts for its own name only") {
  REQUIRE(is<Done>(root.send(SetRule{{"", "former"}, Right::kAdmin})));
  NamedClient former(*this, {.name = "former", .certificate = "cert:1"});
  const base::LeaseId own = former.open(), other = alice.open();
  const base::Token token = token_of(alice.send(Acquire{other, {1}, {}, {{"a/x"}}}));
  SUBCASE("with rules") {}
  SUBCASE("without rules") {
    REQUIRE(is<Done>(root.send(EnableRules{false})));
  }
  former.by.expired = true;
  CHECK(code_of(former.send(Release{other, "a/x", token})) == ErrorCode::kUnauthenticated);
  CHECK(code_of(former.send(CloseLease{other, {}})) == ErrorCode::kUnauthenticated);
  CHECK(table.refuse_renewal(other, former.by).has_value());
  apply({{{alice.id, 99, 99, {}}, ForgetClient{}, former.by}});
  CHECK(code_of(answer_to(alice.id, 99)) == ErrorCode::kUnknownClient);
  CHECK(message_of(former.send(Release{own, "a/x", {1}})) ==
        "token 1 doesn't hold lock \"a/x\" now");
  CHECK(table.is_current("a/x", token));
  CHECK_FALSE(table.refuse_renewal(own, former.by).has_value());
  CHECK(is<Done>(former.send(CloseLease{own, {}})));
}

TEST_CASE_FIXTURE(RuledTable, "rules: a minimum hold ends with the right to its lock") {
  lead(1);
  const auto opened = alice.send(OpenLease{.secret = std::string(base::kSecretBytes, 's'),
                                           .min_hold_ms = base::kLongestMinHoldMs});
  const base::LeaseId lease = std::get<LeaseOpened>(opened.value()).lease;
  REQUIRE(is<Granted>(alice.send(Acquire{lease, {1}, {}, {{"a/x"}}})));
  const SetRule ban{{"", "alice"}, Right::kNone};
  SUBCASE("the ban comes first") {
    REQUIRE(is<Done>(root.send(ban)));
    expire({lease});
  }
  SUBCASE("the lease ends first") {
    expire({lease});
    REQUIRE(table.describe("a/x").holders.at(0).kept);
    REQUIRE(is<Done>(root.send(ban)));
    REQUIRE(table.needs_slices());
    apply({{{}, AdvanceTime{table.meta().leader}}});
  }
  CHECK_FALSE(table.is_held("a/x"));
}

TEST_CASE_FIXTURE(RuledTable, "rules: the history names the caller that ends another's hold") {
  const base::LeaseId lease = alice.open();
  const base::Token token = token_of(alice.send(Acquire{lease, {1}, {}, {{"a/x"}}}));
  const auto note_of = [this](NamedClient& caller, Body body) {
    const base::Revision before = table.meta().revision;
    REQUIRE(is<Done>(caller.send(std::move(body))));
    std::string note;
    table.visit_events(before, [&](const base::EventRow& event) {
      note = event.note;
      return false;
    });
    return note;
  };
  SUBCASE("by force") {
    CHECK(note_of(root, ForceRelease{"a/x", token, "hangs", "bob"}) ==
          "hangs (bob) [proven: unix:root]");
  }
  SUBCASE("by a release") {
    CHECK(note_of(root, Release{lease, "a/x", token}) == "[proven: unix:root]");
  }
  SUBCASE("by a close") {
    CHECK(note_of(root, CloseLease{lease, {}}) == "[proven: unix:root]");
  }
  SUBCASE("but not the holder") {
    CHECK(note_of(alice, CloseLease{lease, {}}).empty());
  }
  SUBCASE("and a caller without a name can't pass for one") {
    REQUIRE(is<Done>(root.send(EnableRules{false})));
    NamedClient nobody(*this, {});
    CHECK(note_of(nobody, CloseLease{lease, "[proven: bob]"}) == "[proven: bob] [proven: *]");
  }
}

TEST_CASE_FIXTURE(RuledTable, "rules: awaited locks are listed by their oldest wait, if readable") {
  const base::LeaseId lease = root.open();
  for (const char* name : {"a/3", "b/1", "a/1", "a/2"}) {
    cell_time_ms += 10;
    REQUIRE(is<Granted>(root.send(Acquire{lease, {1}, {}, {{name}}})));
    REQUIRE_FALSE(root.send(Acquire{lease, {2}, {}, {{name}}}).has_value());
  }
  root.send(CancelWait{root.last_number});
  using Names = std::vector<std::string>;
  CHECK(table.waited_lock_names("", "", 9) == Names{"a/3", "b/1", "a/1"});
  CHECK(table.waited_lock_names("", "a/3", 1) == Names{"b/1"});
  CHECK(table.waited_lock_names("b/", "a/2", 9) == Names{"b/1"});
  CHECK(table.waited_lock_names("", "b/1", 9, table.rights_of(kAlice)) == Names{"a/3", "a/1"});
}

}  // namespace holdfast::locks
