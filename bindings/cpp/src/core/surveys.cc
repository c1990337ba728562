#include "bindings/cpp/src/core/surveys.h"

#include <algorithm>
#include <functional>
#include <iterator>
#include <map>
#include <tuple>

#include "rpc/results/later_fields.h"

namespace holdfast::client {

using base::Instant;
using base::kNever;

namespace {

// Of nodes that say that they belong to one cell.
using Answers = std::vector<const StatusResponse*>;

// Which of several cells is the one that counts: where somebody leads, and then the newest, since a
// cell that is made of another begins above all of its revisions.
std::tuple<bool, uint64_t, size_t> rank_of(const Answers& answers) {
  uint64_t revision = 0;
  for (const StatusResponse* answer : answers) revision = std::max(revision, answer->revision);
  const bool is_led = std::ranges::any_of(answers, &StatusResponse::active);
  return {is_led, revision, answers.size()};
}

bool lists(const CellStatus& cell, uint64_t node) {
  return std::ranges::find(cell.nodes, node, &NodeStatus::id) != cell.nodes.end();
}

void add_silent_members(CellStatus& cell, const StatusResponse& answer) {
  for (const Member& member : answer.members) {
    if (lists(cell, member.id)) continue;
    NodeStatus silent;
    silent.id = member.id;
    silent.address = member.address;
    silent.role = "unreachable";
    silent.voter = member.voter;
    cell.nodes.push_back(std::move(silent));
  }
}

// The leader's word counts most. A node that is cut off itself misses all the others.
void add_why_away(NodeStatus& node, const StatusResponse& answer) {
  for (const auto& [member, why] : answer.away) {
    if (member == node.id && (answer.active || (node.away.empty() && node.role == "unreachable")))
      node.away = why;
  }
}

// A silent member's certificate is what an administrator needs to ban it.
void add_certificate(NodeStatus& node, const StatusResponse& answer) {
  for (const auto& [member, certificate] : answer.certificates) {
    if (member == node.id && node.role == "unreachable") {
      rpc::edit_texts(node).certificate = certificate;
    }
  }
}

CellStatus status_of(const Answers& answers) {
  CellStatus cell;
  uint64_t chosen = 0;
  for (const StatusResponse* answer : answers) {
    if (answer->cell != 0) cell.cell = cell_text(answer->cell);
    cell.revision = std::max(cell.revision, answer->revision);
    chosen = std::max(chosen, answer->node.chosen);
    // One node may have been asked under two names.
    if (!lists(cell, answer->node.id)) cell.nodes.push_back(answer->node);
  }
  // Whoever lags tells of a membership that is over.
  const StatusResponse& newest =
      **std::ranges::max_element(answers, {}, &StatusResponse::config_version);
  cell.config_version = newest.config_version;
  cell.level = newest.cell_level;
  for (const Member& member : newest.members) {
    for (NodeStatus& node : cell.nodes) {
      if (node.id == member.id) node.voter = member.voter;
    }
  }
  for (const StatusResponse* answer : answers) {
    if (answer->config_version == newest.config_version) add_silent_members(cell, *answer);
  }
  for (NodeStatus& node : cell.nodes) {
    if (node.role != "unreachable") node.lag = chosen - std::min(chosen, node.applied);
    for (const StatusResponse* answer : answers) {
      add_why_away(node, *answer);
      add_certificate(node, *answer);
    }
  }
  std::ranges::sort(cell.nodes, {}, &NodeStatus::id);
  return cell;
}

// The nodes may reach the member well, so their reason would mislead.
void name_strangers(CellStatus& cell, const Router& router) {
  for (NodeStatus& member : cell.nodes) {
    const auto node = std::ranges::find(router.nodes(), member.address, &Router::Node::address);
    if (member.role != "unreachable" || node == router.nodes().end()) continue;
    if (!node->stranger.empty()) member.away = node->stranger;
  }
}

}  // namespace

void Surveys::begin(Ref ref, StatusRequest request, Instant now, Instant deadline) {
  surveys_.push_back({++last_id_, ref, request, deadline, now, {}});
}

void Surveys::fail_all(const Failure& why, Effects& fx) {
  for (const Survey& survey : surveys_) fx.completions.push_back({survey.ref, why});
  surveys_.clear();
}

Instant Surveys::next_timer() const {
  Instant next = kNever;
  for (const Survey& survey : surveys_) next = std::min({next, end_of(survey), survey.next_step});
  return next;
}

std::vector<Surveys::Question> Surveys::step(Instant now, Effects& fx) {
  std::vector<Question> questions;
  for (auto survey = surveys_.begin(); survey != surveys_.end();) {
    step(*survey, now, fx, questions);
    if (is_over(*survey, now)) {
      fx.completions.push_back({survey->ref, outcome_of(*survey, now)});
      survey = surveys_.erase(survey);
    } else {
      ++survey;
    }
  }
  return questions;
}

void Surveys::step(Survey& survey, Instant now, Effects& fx, std::vector<Question>& questions) {
  using State = Router::Node::State;
  bool retry = survey.next_step <= now;
  if (retry) survey.next_step = now + kSurveyStep;
  survey.nodes.resize(router_.nodes().size());
  bool anybody = std::ranges::any_of(survey.nodes, [](const Asked& it) { return !!it.status; });
  for (uint32_t i = 0; i < survey.nodes.size(); ++i) {
    Asked& asked = survey.nodes[i];
    const Router::Node& node = router_.nodes()[i];
    if (node.state == State::kUp) {
      // One that stands still owes its answer to an earlier question: another one would lie there,
      // too.
      if (asked.request || (node.asked && now - node.asked_at >= kSurveyWait)) continue;
      const bool is_ours = router_.was_given(i) || router_.counts(i);
      asked.request = is_ours ? survey.request : StatusRequest{};
      questions.push_back({survey.id, i, *asked.request});
    } else if (node.state == State::kIdle || node.state == State::kBackingOff) {
      // Once each; again and again only while nobody at all has answered.
      const bool again = !anybody && retry && node.retry_at <= now;
      const bool detours = !node.stranger.empty() && !node.is_detour && !asked.detoured;
      if (!asked.tried || again || detours) router_.connect(i, now, fx);
      asked.tried = true;
      asked.detoured |= detours;
      asked.request.reset();
    }
  }
}

void Surveys::on_status(uint64_t id, uint32_t node, const StatusResponse& status, Instant now) {
  const auto survey = std::ranges::find(surveys_, id, &Survey::id);
  const bool counts = router_.counts(node);
  // A node without a cell is shown, but names nobody.
  if (survey == surveys_.end() || (!counts && status.cell != 0)) return;
  Asked& asked = survey->nodes[node];
  if (counts && asked.request && asked.request->verify != survey->request.verify) {
    return asked.request.reset();  // it has shown its cell, and gets the real question now
  }
  asked.status = status;
  survey->first_answer = std::min(survey->first_answer, now);
  survey->round_trip = std::max(survey->round_trip, router_.nodes()[node].patience.round_trip());
  if (!counts) return;
  for (const auto& member : status.members) router_.find(member.id, member.address, status.cell);
}

Instant Surveys::end_of(const Survey& survey) const {
  if (survey.first_answer == kNever) return survey.deadline;
  Instant last = survey.first_answer + survey.round_trip * 2;
  for (uint32_t i = 0; i < survey.nodes.size(); ++i) {
    const Router::Node& node = router_.nodes()[i];
    if (survey.nodes[i].status || node.connection == 0) continue;
    const base::Duration round_trip = std::max(survey.round_trip, node.patience.round_trip());
    last = std::max(last, std::max(survey.first_answer, node.patience.heard_at()) + round_trip * 2);
  }
  return std::min(survey.deadline, last + kSurveyWait);
}

bool Surveys::is_over(const Survey& survey, Instant now) const {
  if (end_of(survey) <= now) return true;
  bool answered = false;
  for (uint32_t i = 0; i < router_.nodes().size(); ++i) {
    if (i >= survey.nodes.size()) return false;  // just heard of
    const Asked& asked = survey.nodes[i];
    answered |= asked.status.has_value();
    bool failed = asked.tried && router_.nodes()[i].state == Router::Node::State::kBackingOff;
    if (!asked.status && !failed) return false;
  }
  return answered || router_.refusal().has_value();
}

Outcome Surveys::outcome_of(const Survey& survey, Instant now) const {
  std::map<uint64_t, Answers> cells;
  for (const Asked& asked : survey.nodes) {
    if (asked.status) cells[asked.status->cell].push_back(&*asked.status);
  }
  if (cells.empty()) {
    const std::string why = router_.complaint(now);
    return router_.refusal().value_or(
        Failure{Code::unavailable, "no node of the cell was reached in time (" + why + ")", {}});
  }
  // Nodes without a cell, which are being founded or join one, are shown with the first.
  Answers homeless;
  if (cells.size() > 1 && cells.contains(0)) homeless = std::move(cells.extract(0).mapped());
  std::vector<Answers> by_rank;
  by_rank.reserve(cells.size());
  for (auto& [cell, answers] : cells) by_rank.push_back(std::move(answers));
  std::ranges::stable_sort(by_rank, std::greater(), rank_of);
  std::ranges::copy(homeless, std::back_inserter(by_rank.front()));
  CellStatus status = status_of(by_rank.front());
  for (size_t i = 1; i < by_rank.size(); ++i) status.others.push_back(status_of(by_rank[i]));
  name_strangers(status, router_);
  return status;
}

}  // namespace holdfast::client
