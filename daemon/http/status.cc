#include "daemon/http/status.h"

#include <algorithm>
#include <utility>

#include "daemon/http/query.h"
#include "rpc/results/from_wire.h"
#include "rpc/results/later_fields.h"
#include "rpc/results/to_json.h"

namespace holdfast::daemon::http {
namespace {

constexpr auto kMemberPatience = 1 * kj::SECONDS;

class Survey {
 public:
  Survey(Exchange& exchange, bool is_alone) : exchange_(exchange), is_alone_(is_alone) {}

  kj::Promise<Outcome> run() {
    const CellView view = exchange_.service().view();
    kj::Vector<kj::Promise<void>> asked;
    for (const base::Member& member : view.members) {
      if (is_alone_ || member.id == view.self) continue;
      asked.add(ask_member(member.id).exclusiveJoin(exchange_.timer().afterDelay(kMemberPatience)));
    }
    return kj::joinPromises(asked.releaseAsArray())
        .then([this, self = view.self] { return exchange_.ask_once(self, read_status_); })
        .then([this, self = view.self](Outcome&& own) -> Outcome {
          if (std::holds_alternative<base::Error>(own)) return std::move(own);
          rpc::JsonWriter out;
          rpc::write_fields(out.begin_object(), merged(told_.at(self.value).getStatus()));
          out.count("answeredBy", self.value);
          if (is_alone_) out.count("ageMs", exchange_.service().state_age_ms());
          return json_answer(out);
        });
  }

 private:
  // A way that was kept may have broken since, so a member gets a second chance.
  kj::Promise<void> ask_member(base::NodeId member) {
    return exchange_.ask_once(member, read_status_)
        .then([this, member](Outcome&& first) -> kj::Promise<void> {
          if (!std::holds_alternative<base::Error>(first)) return kj::READY_NOW;
          return exchange_.ask_once(member, read_status_).ignoreResult();
        });
  }

  // The leader's word counts most. A node that is cut off misses all the others.
  std::string why_away(wire::NodeStatus::Reader own, uint64_t id, bool has_answered) const {
    const auto leader = told_.find(own.getLeader());
    if (leader == told_.end() && has_answered) return {};
    for (const auto member :
         (leader == told_.end() ? own : leader->second.getStatus()).getMembers()) {
      if (member.getId() == id) return member.getAway();
    }
    return {};
  }

  NodeStatus silent_member(wire::NodeStatus::Reader own,
                           wire::NodeStatus::Member::Reader member) const {
    NodeStatus node{.id = member.getId(), .address = member.getAddress(), .role = "unreachable"};
    if (is_alone_ && member.getAway().size() == 0) {
      node.role = node.id == own.getLeader() ? "leader" : "unknown";
    }
    node.away = why_away(own, node.id, false);
    rpc::edit_texts(node).certificate = member.getCertificate();
    return node;
  }

  CellStatus merged(wire::NodeStatus::Reader own) const {
    CellStatus cell{.cell = own.getCell() == 0 ? "" : rpc::hex_digits(own.getCell()),
                    .level = own.getCellLevel()};
    uint64_t chosen = 0;
    for (const auto& [id, response] : told_) {
      cell.revision = std::max(cell.revision, response.getStatus().getRevision());
      chosen = std::max(chosen, response.getStatus().getChosen());
    }
    for (const auto& [id, response] : told_) {
      NodeStatus& node = cell.nodes.emplace_back(rpc::node_info(response.getStatus()));
      node.lag = chosen - std::min(chosen, node.applied);
      node.away = why_away(own, id, true);
    }
    for (const auto member : own.getMembers()) {
      if (!told_.contains(member.getId())) cell.nodes.push_back(silent_member(own, member));
    }
    std::ranges::sort(cell.nodes, {}, &NodeStatus::id);
    return cell;
  }

  Exchange& exchange_;
  const bool is_alone_;
  std::map<uint64_t, capnp::Response<wire::Cell::StatusResults>> told_;  // by the nodes' ids
  const CellWays::Attempt read_status_ = [this](wire::Cell::Client& cell) {
    return cell.statusRequest().send().then([this](auto&& response) {
      told_.emplace(response.getStatus().getId(), kj::mv(response));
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
