// Commands that are told one way, over a real connection to a real driver, store and node.
#include <capnp/message.h>
#include <capnp/schema.h>
#include <doctest/doctest.h>
#include <sys/socket.h>

#include <map>
#include <string>
#include <utility>

#include "tests/unit/daemon/served_cell.h"

namespace holdfast::daemon {
namespace {

class TellingClient {
 public:
  explicit TellingClient(Cell& cell, bool asks_to_tell = true)
      : cell_(cell),
        server_(
            cell.loop.port(),
            [&cell](std::shared_ptr<rpc::ConnectionHandle> connection) {
              return cell.service.bootstrap(std::move(connection));
            },
            nullptr) {
    int ends[2];
    REQUIRE(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, ends) == 0);
    const auto stream = [&cell](int fd) {
      return kj::heap<rpc::BufferedStream>(cell.loop.port(), kj::AutoCloseFd(fd));
    };
    server_.serve(stream(ends[0]), "a test");
    link_ = kj::heap<rpc::Client>(stream(ends[1]));
    link_->set_on_told([this](capnp::MessageReader& message) {
      const auto told = message.getRoot<wire::ToldAnswer>();
      if (told.hasRenewed()) {
        const auto results = told.getRenewed().getAs<wire::Cell::RenewResults>();
        std::string& said = renewals[told.getTag()] = results.hasError() ? "refused" : "";
        for (const bool is_alive : results.getAlive()) said += is_alive ? '+' : '-';
        return;
      }
      CHECK(answers.emplace(told.getTag(), rpc::read_answer(told.getAnswer())).second);
    });
    auto entering = link_->bootstrap().castAs<wire::Holdfast>().enterRequest();
    entering.setProtocol(wire::PROTOCOL_VERSION);
    entering.setTells(asks_to_tell);
    REQUIRE(cell.call(entering).getTells() == asks_to_tell);
    if (asks_to_tell) client_ = ask<locks::ClientRegistered>(locks::RegisterClient{}).client;
  }

  // Each gives the tag. It is also the operation's number, unless another one is given.
  uint64_t tell(locks::Body body, uint64_t number = 0) {
    tell_as(++last_tag_, std::move(body), number);
    return last_tag_;
  }
  void tell_as(uint64_t tag, locks::Body body, uint64_t number = 0) {
    capnp::MallocMessageBuilder message;
    auto told = message.initRoot<wire::Told>();
    told.setTag(tag);
    locks::codec::fill_command({{client_, number != 0 ? number : tag, 1, {}}, std::move(body)},
                               told.initCommand());
    link_->tell(message);
  }
  uint64_t renew(const std::vector<uint64_t>& leases) {
    capnp::MallocMessageBuilder message;
    auto told = message.initRoot<wire::Told>();
    told.setTag(++last_tag_);
    told.initRenew().initAs<wire::Cell::RenewParams>().setLeases(
        kj::arrayPtr(leases.data(), leases.size()));
    link_->tell(message);
    return last_tag_;
  }
  void drop(uint64_t tag) {
    capnp::MallocMessageBuilder message;
    message.initRoot<wire::Told>().setTag(tag);
    link_->tell(message);
  }
  template <class Answer>
  Answer answer_to(uint64_t tag) {
    cell_.await([&] { return answers.contains(tag); });
    REQUIRE(std::holds_alternative<Answer>(answers.at(tag)));
    return std::get<Answer>(answers.at(tag));
  }
  template <class Answer>
  Answer ask(locks::Body body) {
    return answer_to<Answer>(tell(std::move(body)));
  }
  // Of a new lease.
  locks::Acquire acquire(const std::string& lock) {
    const auto lease = ask<locks::LeaseOpened>(locks::OpenLease{.ttl_ms = 600'000}).lease;
    return {.lease = lease, .holder = {1}, .agent = {last_tag_}, .locks = {{lock}}, .wait = true};
  }
  void forget_id() { client_ = {}; }
  void hang_up() { link_ = nullptr; }
  bool is_served() const { return server_.counts().open == 1; }

  std::map<uint64_t, locks::Answer> answers;  // by tag
  std::map<uint64_t, std::string> renewals;

 private:
  Cell& cell_;
  rpc::Server server_;
  kj::Own<rpc::Client> link_;
  base::ClientId client_;
  uint64_t last_tag_ = 0;
};

// The client holds "a", and waits for it under another lease.
struct ToldWait {
  Directory directory;
  Cell cell{directory.path()};
  TellingClient client{cell};
  const locks::Acquire holding = client.acquire("a"), waiting = client.acquire("a");
  const base::Token token = client.ask<locks::Granted>(holding).tokens.at(0);
  const uint64_t wait = client.tell(waiting);

  void release() { client.ask<locks::Done>(locks::Release{holding.lease, "a", token}); }
};

uint64_t calls_timed_as(const Cell& cell, const char* method) {
  return cell.driver.call_stats().commands.at(method).total();
}

}  // namespace

TEST_CASE_FIXTURE(ToldWait, "told commands: a wait is answered later, and holds nothing else up") {
  client.ask<locks::Granted>(client.acquire("b"));
  CHECK(!client.answers.contains(wait));
  release();
  CHECK(client.answer_to<locks::Granted>(wait).tokens.at(0) > token);
  CHECK(calls_timed_as(cell, "openLease") == 3);
  CHECK(calls_timed_as(cell, "acquire") == 3);
  CHECK(calls_timed_as(cell, "release") == 1);
  CHECK(calls_timed_as(cell, "register") == 1);
}

TEST_CASE_FIXTURE(ToldWait, "told commands: a drop ends the notification, never the wait") {
  client.drop(wait);
  client.drop(wait);
  release();
  const uint64_t retry = client.tell(waiting, wait);
  CHECK(client.answer_to<locks::Granted>(retry).tokens.at(0) > token);
  CHECK(!client.answers.contains(wait));
}

TEST_CASE_FIXTURE(ToldWait, "told commands: a wait is granted though its connection has ended") {
  client.ask<locks::Granted>(client.acquire("b"));
  client.hang_up();
  cell.await([&] { return !client.is_served(); });
  TellingClient other(cell);
  other.ask<locks::Done>(locks::CloseLease{holding.lease});
  CHECK(cell.driver.node().table().holds_of(waiting.lease) == 1);
}

TEST_CASE_FIXTURE(ToldWait, "told commands: a tag that is in use ends the connection") {
  client.tell_as(wait, waiting);
  cell.await([&] { return !client.is_served(); });
}

TEST_CASE_FIXTURE(ToldWait, "told renewals: each is answered as a call would be, unless dropped") {
  client.drop(client.renew({holding.lease.value}));
  const uint64_t too_many = client.renew(std::vector<uint64_t>(base::kMaxRenewalsPerCall + 1, 1));
  const uint64_t two = client.renew({holding.lease.value, 12345});
  cell.await([&] { return client.renewals.contains(two); });
  CHECK(client.renewals == decltype(client.renewals){{too_many, "refused"}, {two, "+-"}});
  const auto method = capnp::Schema::from<wire::Cell>().getMethodByName("renew");
  CHECK(cell.driver.call_stats().cell.at(method.getOrdinal()).total() == 1);
}

TEST_CASE_FIXTURE(ToldWait, "told renewals: one passes 32 MiB of commands that get no answer") {
  // Under the number of the wait, each counts as its retry.
  const locks::TxnOp put{.kind = locks::TxnOp::Kind::kPut,
                         .key = "k",
                         .value = std::string(base::kMaxValueBytes, 'v')};
  for (int i = 0; i < 512; ++i) client.tell(locks::Txn{.then = {put}}, wait);
  const uint64_t renewal = client.renew({holding.lease.value});
  cell.await([&] { return client.renewals.contains(renewal); });
  CHECK(cell.driver.told_bytes() > 2 * rpc::kMaxUnansweredCallBytes);
  client.hang_up();
  cell.await([&] { return cell.driver.told_bytes() == 0; });
}

TEST_CASE("told commands: they are garbage from a client that has not asked to tell") {
  Directory directory;
  Cell cell(directory.path());
  TellingClient client(cell, false);
  client.tell(locks::RegisterClient{});
  cell.await([&] { return !client.is_served(); });
  CHECK(client.answers.empty());
}

TEST_CASE("told commands: more bytes than a connection may have under way wait, in their order") {
  Directory directory;
  Cell cell(directory.path());
  TellingClient client(cell);
  const locks::TxnOp put{.kind = locks::TxnOp::Kind::kPut,
                         .key = "k",
                         .value = std::string(base::kMaxValueBytes, 'v')};
  std::vector<uint64_t> tags(rpc::kSpareToldBytes / (3 * base::kMaxValueBytes));
  locks::Txn txn{.then = {put}, .orelse = {put, put, put}};
  txn.orelse[1].key = "l";
  txn.orelse[2].key = "m";
  for (uint64_t& tag : tags) tag = client.tell(txn);
  base::Revision last;
  for (const uint64_t tag : tags) {
    const base::Revision revision = client.answer_to<locks::TxnDone>(tag).revision;
    CHECK(std::exchange(last, revision) < revision);
  }
}

// Their answers fill the stream while the node reads on, and each write may end the congestion.
TEST_CASE("told commands: each of a flood of refused commands is answered once") {
  Directory directory;
  Cell cell(directory.path());
  TellingClient client(cell);
  client.forget_id();
  constexpr size_t kFlood = 10'000;
  for (size_t i = 0; i < kFlood; ++i) client.tell(locks::ForgetClient{});
  cell.await([&] { return client.answers.size() == 1 + kFlood; });
  CHECK(client.is_served());
}

}  // namespace holdfast::daemon
