#include "daemon/http/batch.h"

#include <fmt/format.h>

#include <algorithm>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "daemon/http/sessions.h"

namespace holdfast::daemon::http {
namespace {

// Executes one batch. Each change has its own Exchange, so it finds the leader, retries, times out
// and counts against the upstream connection's limits exactly as a single request does.
class Batch {
 public:
  explicit Batch(Exchange& exchange) : exchange_(exchange) {}

  kj::Promise<Outcome> run(const std::vector<rpc::JsonPlace>& changes) {
    results_.resize(changes.size());
    auto done = kj::heapArrayBuilder<kj::Promise<void>>(changes.size());
    for (size_t i = 0; i < changes.size(); ++i) {
      // Evaluate eagerly, or joinPromises() would delay keep() until all changes have finished.
      done.add(start(changes[i])
                   .then([this, i](Outcome&& outcome) { keep(i, answer_of(std::move(outcome))); })
                   .eagerlyEvaluate(nullptr));
    }
    return kj::joinPromises(done.finish()).then([this] { return Outcome(written()); });
  }

 private:
  kj::Promise<Outcome> start(const rpc::JsonPlace& item) {
    try {
      item.allow_fields({"session", "acquire", "release"});
      const SessionId session = take_session(item.required("session"));
      const auto acquire = item.field("acquire"), release = item.field("release");
      if (acquire.has_value() == release.has_value()) {
        item.must_be(R"(an object with either "acquire" or "release")");
      }
      Change change = acquire ? read_acquire(acquire->as_root(), session)
                              : read_release(release->as_root(), session);
      auto own = kj::heap<Exchange>(exchange_, locks::command_bytes(change.command));
      auto outcome = change_in_batch(*own, session, std::move(change), room_);
      return outcome.attach(kj::mv(own));
    } catch (const rpc::JsonError& wrong) {
      return Outcome(base::Error{base::ErrorCode::kInvalidArgument, wrong.what(), {}});
    }
  }

  // A session may appear only once: a higher seq cancels a lower one, so two changes would race.
  SessionId take_session(const rpc::JsonPlace& place) {
    const std::optional<SessionId> id = SessionId::parse(place.text());
    if (!id) place.must_be("a valid session id, as returned by POST /v1/sessions");
    const std::pair key{id->cell, id->lease};
    if (std::ranges::find(sessions_, key) != sessions_.end()) {
      place.refuse("the batch has an earlier change of this session, so this one was not executed");
    }
    sessions_.push_back(key);
    return *id;
  }

  void keep(size_t index, Answer answer) {
    const bool is_full = result_bytes_ >= kMaxBatchResultBytes;
    results_[index] = is_full ? error_answer(BatchRoom::refusal()) : std::move(answer);
    result_bytes_ += results_[index].body.size();
  }

  Answer written() const {
    std::string body = R"({"results":[)";
    body.reserve(result_bytes_ + 32 * (results_.size() + 1));
    for (const Answer& result : results_) {
      if (&result != results_.data()) body += ',';
      body.append(R"({"status":)").append(std::to_string(result.status)).append(R"(,"body":)");
      body.append(result.body).back() = '}';  // replaces the body's final newline
    }
    return {200, std::move(body += "]}\n"), "application/json"};
  }

  Exchange& exchange_;
  BatchRoom room_;
  std::vector<std::pair<uint64_t, base::LeaseId>> sessions_;  // (cell, lease) of each change
  std::vector<Answer> results_;
  size_t result_bytes_ = 0;
};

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
  auto batch = kj::heap<Batch>(exchange);
  auto outcome = batch->run(changes);
  return outcome.attach(kj::mv(batch));
}

}  // namespace holdfast::daemon::http
