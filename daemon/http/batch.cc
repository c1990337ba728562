#include "daemon/http/batch.h"

#include <fmt/format.h>

#include <algorithm>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "daemon/http/session_answers.h"
#include "daemon/http/session_requests.h"
#include "daemon/http/sessions.h"
#include "rpc/limits.h"

namespace holdfast::daemon::http {
namespace {

static_assert(kMaxBatchedChanges <= rpc::kMaxSessionCalls);

using SessionKey = std::pair<uint64_t, base::LeaseId>;  // the cell and the lease

// A session may appear only once: a higher seq cancels a lower one, so two changes would race.
SessionId take_session(const rpc::JsonPlace& place, std::vector<SessionKey>& taken) {
  const std::optional<SessionId> id = SessionId::parse(place.text());
  if (!id) place.must_be("a valid session id, as returned by POST /v1/sessions");
  const SessionKey key{id->cell, id->lease};
  if (std::ranges::find(taken, key) != taken.end()) {
    place.refuse("the batch has an earlier change of this session, so this one was not executed");
  }
  taken.push_back(key);
  return *id;
}

void add_change(const rpc::JsonPlace& item, std::vector<SessionKey>& taken, SessionRequests& to) {
  try {
    item.allow_fields({"session", "acquire", "release"});
    const SessionId session = take_session(item.required("session"), taken);
    const auto acquire = item.field("acquire"), release = item.field("release");
    if (acquire.has_value() == release.has_value()) {
      item.must_be(R"(an object with either "acquire" or "release")");
    }
    to.add(session, acquire ? read_acquire(acquire->as_root(), session)
                            : read_release(release->as_root(), session));
  } catch (const rpc::JsonError& wrong) {
    to.add_invalid({base::ErrorCode::kInvalidArgument, wrong.what(), {}});
  }
}

Answer write_results(const SessionRequests& done) {
  constexpr size_t kUsualResultBytes = 160;
  std::string body = R"({"results":[)";
  body.reserve(kUsualResultBytes * done.size());
  for (size_t i = 0; i < done.size(); ++i) {
    const bool is_full = body.size() >= kMaxBatchResultBytes;
    const Answer result = is_full ? error_answer(left_out_of_batch()) : done.answer(i);
    if (i != 0) body += ',';
    body.append(R"({"status":)").append(std::to_string(result.status)).append(R"(,"body":)");
    body.append(result.body).back() = '}';  // replaces the body's final newline
  }
  return {200, std::move(body += "]}\n"), "application/json"};
}

}  // namespace

kj::Promise<Outcome> post_batch(Exchange& exchange) {
  if (exchange.bytes() > kMaxBatchBodyBytes) {
    return Outcome(error_answer(
        413, "tooLarge",
        fmt::format("the body of a batch may have at most {} bytes", kMaxBatchBodyBytes)));
  }
  const rpc::JsonValue json = body_of(exchange);
  const rpc::JsonPlace body(json, "the body");
  body.allow_fields({"changes"});
  const rpc::JsonPlace list = body.required("changes");
  const std::vector<rpc::JsonPlace> changes = list.items();
  if (changes.size() > kMaxBatchedChanges) {
    list.must_be(fmt::format("a list of at most {} changes", kMaxBatchedChanges));
  }
  auto batch = kj::heap<SessionRequests>(exchange);
  batch->reserve(changes.size());
  std::vector<SessionKey> taken;
  for (const rpc::JsonPlace& item : changes) add_change(item, taken, *batch);
  auto outcome = batch->run_batch(write_results);
  return outcome.attach(kj::mv(batch));
}

}  // namespace holdfast::daemon::http
