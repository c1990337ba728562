// The numbers and ids that all nodes and all releases must agree on.
#include "daemon/http/changes.h"

#include <doctest/doctest.h>

#include <set>

namespace holdfast::daemon::http {
namespace {

constexpr SessionId kSession{0xab, {7}, {8}, 30'000};

uint64_t number_of(Change (*read)(const rpc::JsonPlace&, const SessionId&), const char* body) {
  const Change change = read({rpc::parse_json(body, "the body"), "the body"}, kSession);
  CHECK((change.command.op.number >> 24U) == change.seq);
  CHECK((change.command.op.lowest_unanswered >> 24U) == change.seq);
  return change.command.op.number;
}

}  // namespace

// If one of these changes, a repeat on a node of another release takes effect a second time.
TEST_CASE("http changes: the hash of a command is frozen") {
  CHECK(number_of(read_acquire, R"({"seq":1,"locks":[{"name":"a"}]})") == 0x179c132);
  CHECK(number_of(read_acquire, R"({"seq":2,"wait":false,"reason":"r","value":"v","locks":[
          {"name":"a","mode":"shared","capacity":3,"permits":2}]})") == 0x202ae08);
  CHECK(number_of(read_release, R"({"seq":3,"lock":"a","token":"9"})") == 0x32ce5a0);
  CHECK(number_of(read_txn, R"({"seq":4,"compare":[["value","a","<","x"],["holds","b","!=",5]],
          "then":[["put-sequential","c","y","8"],["get","d"]],"orelse":[["delete","e"]]})") ==
        0x4730709);
  CHECK(number_of(read_cancel, R"({"seq":5})") == 0x5ffffff);
}

TEST_CASE("http changes: the number follows the command, not its spelling") {
  CHECK(number_of(read_acquire, R"({"seq":1,"locks":[{"name":"a"}]})") ==
        number_of(read_acquire, R"({"locks":[{"kind":"lock","name":"\u0061"}],"waitMs":100,
                                    "wait":true,"reason":null,"seq":"1"})"));
  std::set<uint64_t> numbers;
  for (const char* body :
       {R"({"seq":1,"locks":[{"name":"ab"}]})", R"({"seq":1,"locks":[{"name":"a"},{"name":"b"}]})",
        R"({"seq":1,"locks":[{"name":"ab","mode":"shared"}]})",
        R"({"seq":1,"locks":[{"name":"ab","kind":"election"}]})",
        R"({"seq":1,"locks":[{"name":"ab"}],"wait":false})",
        R"({"seq":1,"locks":[{"name":"ab"}],"reason":"x"})",
        R"({"seq":1,"locks":[{"name":"ab"}],"value":"x"})"}) {
    CHECK(numbers.insert(number_of(read_acquire, body)).second);
  }
}

TEST_CASE("http changes: the id of a session is frozen, and is read strictly") {
  CHECK(kSession.text() == "00000000000000ab-7-8-7530");
  CHECK(SessionId::parse(kSession.text()).value_or(SessionId{}).text() == kSession.text());
  CHECK(SessionId::parse("00000000000000ab-0000000000000007-8-7530"));
  for (const char* wrong :
       {"", "ab-7-8-7530", "00000000000000ab-7-8", "00000000000000ab-7-8-7530-",
        "00000000000000ab-7-0-7530", "00000000000000ab-7-8-75", "00000000000000AB-7-8-7530",
        "00000000000000ab-07-8-7530", "00000000000000ab-7-0000000000000008-7530",
        "00000000000000ab--8-7530"}) {
    CHECK_MESSAGE(!SessionId::parse(wrong), wrong);
  }
}

}  // namespace holdfast::daemon::http
