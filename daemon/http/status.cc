#include "daemon/http/status.h"

#include <optional>
#include <utility>

#include "daemon/http/query.h"
#include "rpc/results/cell_status.h"
#include "rpc/results/from_wire.h"
#include "rpc/results/to_json.h"

namespace holdfast::daemon::http {
namespace {

constexpr auto kMemberPatience = 1 * kj::SECONDS;

class Survey {
 public:
  Survey(Exchange& exchange, bool is_alone) : exchange_(exchange), is_alone_(is_alone) {}

  // Queries all members at once. If queried in turn, the earlier ones would appear to lag.
  kj::Promise<Outcome> run() {
    const CellView view = exchange_.service().view();
    kj::Vector<kj::Promise<void>> asked;
    for (const base::Member& member : view.members) {
      if (is_alone_ || member.id == view.self) continue;
      const auto timeout =
          kMemberPatience + exchange_.service().connect_ms(member.id) * kj::MILLISECONDS;
      asked.add(ask_member(member).exclusiveJoin(exchange_.timer().afterDelay(timeout)));
    }
    asked.add(exchange_.ask_once(view.self, read_status_).then([this](Outcome&& own) {
      if (auto* error = std::get_if<base::Error>(&own)) refusal_ = std::move(*error);
    }));
    return kj::joinPromises(asked.releaseAsArray()).then([this, self = view.self] {
      return refusal_ ? Outcome(*refusal_) : answer(self);
    });
  }

 private:
  // Retries once, because a cached upstream connection may have broken since its last use.
  kj::Promise<void> ask_member(const base::Member& member) {
    return exchange_.ask_once(member.id, read_status_)
        .then([this, member](Outcome&& first) -> kj::Promise<void> {
          const auto* error = std::get_if<base::Error>(&first);
          if (error == nullptr) return kj::READY_NOW;
          errors_.emplace_back(member.address, error->message);
          return exchange_.ask_once(member.id, read_status_).ignoreResult();
        });
  }

  Outcome answer(base::NodeId self) const {
    std::vector<const rpc::NodeReport*> reports;
    reports.reserve(reports_.size());
    for (const rpc::NodeReport& report : reports_) reports.push_back(&report);
    rpc::JsonWriter out;
    rpc::write_fields(out.begin_object(),
                      rpc::cell_status(reports, {self.value, !is_alone_, {}, errors_}));
    out.count("answeredBy", self.value);
    if (is_alone_) out.count("ageMs", exchange_.service().state_age_ms());
    return json_answer(out);
  }

  Exchange& exchange_;
  const bool is_alone_;
  std::vector<rpc::NodeReport> reports_;
  decltype(rpc::Vantage::errors) errors_;
  std::optional<base::Error> refusal_;  // the error from this node's own status call
  const UpstreamConnections::Attempt read_status_ = [this](wire::Cell::Client& cell) {
    return cell.statusRequest().send().then([this](auto&& response) {
      reports_.push_back(rpc::node_report(response.getStatus()));
      return Outcome(Answer{});
    });
  };
};

}  // namespace

kj::Promise<Outcome> get_status(Exchange& exchange) {
  const Query query(exchange.request().query, {"stale"});
  auto survey = kj::heap<Survey>(exchange, query.flag("stale"));
  auto done = survey->run();
  return done.attach(kj::mv(survey));
}

}  // namespace holdfast::daemon::http
