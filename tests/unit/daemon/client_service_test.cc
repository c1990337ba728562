// The client service over a real driver, store and node.
#include "daemon/services/client_service.h"

#include <capnp/message.h>
#include <doctest/doctest.h>

#include <fstream>
#include <string>

#include "daemon/services/backup_note.h"
#include "lockcore/base/error.h"
#include "lockcore/base/limits.h"
#include "lockcore/store/new_cell.h"
#include "rpc/peer/peer_convert.h"
#include "tests/unit/daemon/served_cell.h"

namespace holdfast::daemon {
namespace {

void number(wire::OpId::Builder op, uint64_t n) {
  op.setNumber(n);
  op.setLowestUnanswered(n);
}

void ask_for(wire::Acquire::Builder acquire, const char* name, uint64_t holder, bool wait) {
  acquire.setHolder(holder);
  acquire.setAgent(holder);
  acquire.setWait(wait);
  acquire.initLocks(1)[0].setName(name);
}

uint16_t error_of(wire::Answer::Reader answer) {
  REQUIRE(answer.isError());
  return answer.getError().getCode();
}

constexpr auto code(base::ErrorCode error) {
  return static_cast<uint16_t>(error);
}

}  // namespace

// Pipelining: a client opens a lease and acquires in one round trip, so nothing may have to wait
// for an id that only comes with the answer.
TEST_CASE("client service: register, open and acquire can be sent without waiting for answers") {
  Directory directory;
  Cell cell(directory.path());
  auto registered = cell.cell.registerRequest().send();
  auto open = registered.getClient().openLeaseRequest();
  number(open.initOp(), 1);
  open.initOpen().setTtlMs(5000);
  auto opened = open.send();
  auto acquire = opened.getLease().acquireRequest();
  number(acquire.initOp(), 2);
  ask_for(acquire.initAcquire(), "a", 1, true);
  auto granted = cell.call(acquire);
  REQUIRE(granted.getAnswer().isGranted());
  CHECK(granted.getAnswer().getGranted().size() == 1);

  auto close = opened.getLease().closeRequest();
  number(close.initOp(), 3);
  auto lease = opened.wait(cell.loop.wait_scope()).getAnswer().getLeaseOpened();
  CHECK(lease.getTtlMs() == 5000);
  CHECK(lease.getSecret().size() == base::kSecretBytes);

  auto describe = cell.cell.describeRequest();
  describe.setName("a");
  auto described = cell.call(describe);
  REQUIRE(described.getLock().getHolders().size() == 1);
  CHECK(described.getLock().getHolders()[0].getLease() == lease.getLease());
  CHECK(described.getLock().getHolderCount() == 1);
  CHECK(described.getLock().getWaiterCount() == 0);

  CHECK(cell.call(close).getAnswer().isDone());
  CHECK(cell.driver.node().table().counts().leases == 0);
}

// Rule 1 of the schema: outcomes are values. What is pipelined behind a failed call fails with the
// same value, not with an exception about a null capability.
TEST_CASE("client service: what follows a refused open is refused for the same reason") {
  Directory directory;
  Cell cell(directory.path());
  auto open = cell.cell.registerRequest().send().getClient().openLeaseRequest();
  number(open.initOp(), 1);
  open.initOpen().setTtlMs(base::kMinLeaseTtlMs - 1);
  auto opened = open.send();
  auto acquire = opened.getLease().acquireRequest();
  number(acquire.initOp(), 2);
  ask_for(acquire.initAcquire(), "a", 1, true);
  CHECK(error_of(cell.call(acquire).getAnswer()) == code(base::ErrorCode::kInvalidArgument));
  CHECK(cell.call(opened.getLease().renewRequest()).getError().getCode() ==
        code(base::ErrorCode::kInvalidArgument));
}

// G7: an unknown client is refused, never created; and a capability speaks for one client.
TEST_CASE("client service: a capability speaks for its own client and lease only") {
  Directory directory;
  Cell cell(directory.path());
  auto attach = cell.cell.attachRequest();
  attach.setClient(777);
  auto client = cell.call(attach).getClient();

  auto close = client.closeLeaseRequest();
  number(close.initOp(), 1);
  close.setLease(1);
  CHECK(error_of(cell.call(close).getAnswer()) == code(base::ErrorCode::kUnknownClient));

  auto foreign = client.closeLeaseRequest();
  number(foreign.initOp(), 1);
  foreign.getOp().setClient(778);
  CHECK(error_of(cell.call(foreign).getAnswer()) == code(base::ErrorCode::kInvalidArgument));

  auto open = cell.cell.registerRequest().send().getClient().openLeaseRequest();
  number(open.initOp(), 1);
  open.initOpen();
  auto lease = cell.call(open).getLease();
  auto acquire = lease.acquireRequest();
  number(acquire.initOp(), 2);
  ask_for(acquire.initAcquire(), "a", 1, true);
  acquire.getAcquire().setLease(999'999);
  CHECK(error_of(cell.call(acquire).getAnswer()) == code(base::ErrorCode::kInvalidArgument));
}

// G7: a dropped call ends only the notification, never the wait; a retry attaches to it.
TEST_CASE("client service: a dropped acquire waits on, and a retry gets its grant") {
  Directory directory;
  Cell cell(directory.path());
  auto client = cell.cell.registerRequest().send().getClient();
  auto open = client.openLeaseRequest();
  number(open.initOp(), 1);
  open.initOpen();
  auto lease = cell.call(open).getLease();
  const auto acquire = [&](uint64_t n, uint64_t holder) {
    auto request = lease.acquireRequest();
    number(request.initOp(), n);
    request.getOp().setLowestUnanswered(2);
    ask_for(request.initAcquire(), "a", holder, true);
    return request;
  };
  auto first = cell.call(acquire(2, 1));
  REQUIRE(first.getAnswer().isGranted());
  {
    auto waiting = acquire(3, 2).send();
    cell.await([&] { return cell.driver.node().table().counts().waiters == 1; });
    kj::Promise<void> dropped = waiting.ignoreResult();
  }
  CHECK(cell.driver.node().table().counts().waiters == 1);

  auto retry = acquire(3, 2).send();
  auto release = lease.releaseRequest();
  number(release.initOp(), 4);
  release.getOp().setLowestUnanswered(2);
  release.getRelease().setLock("a");
  release.getRelease().setToken(first.getAnswer().getGranted()[0]);
  CHECK(cell.call(release).getAnswer().isDone());
  CHECK(retry.wait(cell.loop.wait_scope()).getAnswer().isGranted());
}

TEST_CASE("client service: renewals answer for each lease in the order asked") {
  Directory directory;
  Cell cell(directory.path());
  auto open = cell.cell.registerRequest().send().getClient().openLeaseRequest();
  number(open.initOp(), 1);
  open.initOpen();
  auto opened = cell.call(open);
  auto renew = cell.cell.renewRequest();
  auto leases = renew.initLeases(3);
  leases.set(0, 4711);
  leases.set(1, opened.getAnswer().getLeaseOpened().getLease());
  leases.set(2, 4712);
  auto renewed = cell.call(renew);
  REQUIRE(renewed.getAlive().size() == 3);
  CHECK_FALSE(renewed.getAlive()[0]);
  CHECK(renewed.getAlive()[1]);
  CHECK_FALSE(renewed.getAlive()[2]);
  CHECK(cell.call(opened.getLease().renewRequest()).getAlive());
}

// G10: nobody may keep the daemon's memory by asking for what costs the asker nothing.
TEST_CASE("client service: a connection keeps only so many client capabilities") {
  Directory directory;
  Cell cell(directory.path());
  std::vector<wire::ClientRecord::Client> kept;
  bool refused = false;
  for (uint64_t i = 1; i < 10'000 && !refused; ++i) {
    auto attach = cell.cell.attachRequest();
    attach.setClient(i);
    auto exception =
        kj::runCatchingExceptions([&] { kept.push_back(cell.call(attach).getClient()); });
    refused = exception != nullptr;
  }
  CHECK(refused);
  kept.clear();
  auto attach = cell.cell.attachRequest();
  attach.setClient(1);
  cell.call(attach);  // a dropped one makes room
}

// The same for leases: a refused open costs its asker nothing, and what it returns can be kept.
TEST_CASE("client service: a connection keeps only so many lease capabilities") {
  Directory directory;
  Cell cell(directory.path());
  auto client = cell.cell.registerRequest().send().getClient();
  std::vector<wire::Lease::Client> kept;
  bool refused = false;
  for (uint64_t i = 1; i < 200'000 && !refused; ++i) {
    auto open = client.openLeaseRequest();
    number(open.initOp(), i);
    open.initOpen().setTtlMs(1);
    auto opened = cell.call(open);
    REQUIRE(opened.getAnswer().isError());
    refused = !opened.hasLease();
    if (!refused) kept.push_back(opened.getLease());
  }
  CHECK(refused);
}

// The places that are left when all are taken are for peers; whoever else comes must hear why.
TEST_CASE("client service: a client for whom there is no room is told so") {
  Directory directory;
  Cell cell(directory.path());
  try {
    cell.call(cell.holdfast(true).enterRequest());
    FAIL("it got in");
  } catch (const kj::Exception& error) {
    CHECK(error.getType() == kj::Exception::Type::OVERLOADED);
  }
}

// Pages are what lists are asked for by, so none may be lost or told twice at their edges.
TEST_CASE("client service: pages of locks and leases join without gap or overlap") {
  Directory directory;
  Cell cell(directory.path());
  auto client = cell.cell.registerRequest().send().getClient();
  auto open = client.openLeaseRequest();
  number(open.initOp(), 1);
  open.initOpen();
  auto lease = cell.call(open).getLease();
  for (uint64_t i = 0; i < 25; ++i) {
    auto acquire = lease.acquireRequest();
    number(acquire.initOp(), 2 + i);
    ask_for(acquire.initAcquire(), ("p/" + std::to_string(100 + i)).c_str(), 1, true);
    REQUIRE(cell.call(acquire).getAnswer().isGranted());
  }
  std::vector<std::string> names;
  for (bool more = true; more;) {
    auto request = cell.cell.locksRequest();
    request.setPrefix("p/");
    request.setAfter(names.empty() ? "" : names.back());
    request.setLimit(10);
    auto page = cell.call(request);
    for (auto lock : page.getLocks()) names.push_back(lock.getName().cStr());
    more = page.getMore();
    REQUIRE(names.size() <= 25);
  }
  REQUIRE(names.size() == 25);
  for (size_t i = 0; i < 25; ++i) CHECK(names[i] == "p/" + std::to_string(100 + i));

  auto leases = cell.call(cell.cell.leasesRequest());
  REQUIRE(leases.getLeases().size() == 1);
  CHECK_FALSE(leases.getMore());
  CHECK(leases.getLeases()[0].getHoldCount() == 25);
  CHECK(leases.getLeases()[0].getRemainingMs() > 0);

  auto unknown = cell.cell.leaseRequest();
  unknown.setId(4711);
  CHECK(cell.call(unknown).getError().getCode() == code(base::ErrorCode::kLeaseNotFound));
  auto nameless = cell.cell.describeRequest();
  nameless.setName("a//b");
  CHECK(cell.call(nameless).getError().getCode() == code(base::ErrorCode::kInvalidArgument));
}

TEST_CASE("client service: what was granted is there after a restart") {
  Directory directory;
  uint64_t token = 0;
  {
    Cell cell(directory.path());
    auto open = cell.cell.registerRequest().send().getClient().openLeaseRequest();
    number(open.initOp(), 1);
    open.initOpen().setTtlMs(60'000);
    auto acquire = open.send().getLease().acquireRequest();
    number(acquire.initOp(), 2);
    ask_for(acquire.initAcquire(), "a", 1, true);
    token = cell.call(acquire).getAnswer().getGranted()[0];
  }
  Cell cell(directory.path());
  auto describe = cell.cell.describeRequest();
  describe.setName("a");
  auto described = cell.call(describe);
  REQUIRE(described.getLock().getHolders().size() == 1);
  CHECK(described.getLock().getHolders()[0].getToken() == token);
  const auto answer = cell.call(cell.cell.statusRequest());  // which the status is a part of
  const auto status = answer.getStatus();
  CHECK(status.getActive());
  CHECK(status.getHolds() == 1);
  CHECK(status.getLeaderAddress() == "127.0.0.1:1");
  CHECK(std::string(status.getRole().cStr()) == "leader");
}

TEST_CASE(
    "client service: a client of the first release gets a backup in the format that it knows") {
  Directory directory;
  Cell cell(directory.path() + "/data");
  auto open = cell.cell.registerRequest().send().getClient().openLeaseRequest();
  number(open.initOp(), 1);
  open.initOpen().setTtlMs(60'000);
  open.getOpen().setMinHoldMs(1'000);  // format 9 has no such column
  auto acquire = open.send().getLease().acquireRequest();
  number(acquire.initOp(), 2);
  ask_for(acquire.initAcquire(), "a", 1, true);
  REQUIRE(cell.call(acquire).getAnswer().isGranted());

  auto node = cell.holdfast().operateRequest().send().getNode();
  const auto format_saved = [&](std::optional<base::FeatureLevel> known) {
    std::string bytes;
    for (uint64_t id = 0, total = 1; bytes.size() < total;) {
      auto request = node.readSnapshotRequest();
      request.setId(id);
      request.setOffset(bytes.size());
      request.setMaxBytes(10'000);
      if (known) request.setLevel(known->value);
      const auto answer = cell.call(request);
      REQUIRE_FALSE(answer.hasError());
      const base::SnapshotPart part = rpc::read_snapshot_part(answer.getPart());
      bytes += *part.bytes;
      id = part.id;
      total = part.total_bytes;
    }
    const std::string path = directory.path() + "/cell.hf";
    std::ofstream(path, std::ios::binary) << bytes;
    CHECK(store::inspect_backup(path).holds == 1);
    constexpr size_t kLowByteOfUserVersion = 63;
    return bytes[kLowByteOfUserVersion];
  };
  CHECK(format_saved(std::nullopt) == 9);
  cell.await([&] { return noted_backup(directory.path() + "/data").has_value(); });
  CHECK(format_saved(base::kFeatureLevel) > 9);
}

}  // namespace holdfast::daemon
