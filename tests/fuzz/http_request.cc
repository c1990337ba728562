// Feeds: bytes as what a client sends over HTTP. Each body goes to the readers of all changes, and
// each query to its reader.
// Checks: that the requests don't depend on how the bytes are cut, that a reader throws only its
// own error, and that the writer's strings can be read back.
#include <cstdint>

#include "daemon/http/changes.h"
#include "daemon/http/guard.h"
#include "daemon/http/query.h"
#include "lockcore/base/assert.h"
#include "rpc/json/writer.h"
#include "tests/unit/daemon/http/cut_requests.h"

namespace holdfast::daemon::http {
namespace {

template <class Error, class Read>
void may_throw(Read read) {
  try {
    read();
  } catch (const Error& refused) {
    HF_ASSERT(*refused.what() != 0);
  }
}

void read_everything(const Request& request) {
  refuse_host(request, {}, {"a.b"});
  refuse_type(request);
  SessionId::parse(request.path.substr(request.path.rfind('/') + 1));
  may_throw<BadQuery>([&] { Query(request.query, {"name", "limit"}).number("limit"); });
  may_throw<rpc::JsonError>([&] {
    const rpc::JsonValue value = rpc::parse_json(request.body, "the body");
    const rpc::JsonPlace body(value, "the body");
    may_throw<rpc::JsonError>([&] { HF_ASSERT(!read_open(body, {}).check()); });
    for (const auto read : {read_acquire, read_release, read_cancel, read_txn}) {
      may_throw<rpc::JsonError>([&] {
        HF_ASSERT(!locks::validate_op(read(body, {1, {2}, {3}, 1000}).command));
      });
    }
  });
  const rpc::JsonValue again =
      rpc::parse_json(rpc::JsonWriter().bytes({}, request.body).take(), "");
  HF_ASSERT(rpc::JsonPlace(again, "").bytes() == request.body);
}

void run(std::string_view bytes) {
  const Parsed whole = parse_in_pieces(bytes, bytes.size(), 1);
  const size_t step = 1 + bytes.size() / 64;
  HF_ASSERT(parse_in_pieces(bytes, 1, step) == whole);
  for (const Request& request : whole.requests) read_everything(request);
}

}  // namespace
}  // namespace holdfast::daemon::http

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  holdfast::daemon::http::run({reinterpret_cast<const char*>(data), size});
  return 0;
}
