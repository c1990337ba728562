// Core: surveys: asking every member of the cell how it is (Cell::status).
#include <algorithm>
#include <functional>
#include <iterator>
#include <map>
#include <tuple>

#include "bindings/cpp/src/core/core.h"

namespace holdfast::client {

using base::Instant;
using base::kNever;

namespace {

std::string hex(uint64_t value) {
  std::string text(16, '0');
  for (size_t i = 16; i-- > 0; value >>= 4) text[i] = "0123456789abcdef"[value & 15];
  return text;
}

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

CellStatus status_of(const Answers& answers) {
  CellStatus cell;
  uint64_t chosen = 0;
  for (const StatusResponse* answer : answers) {
    if (answer->cell != 0) cell.cell = hex(answer->cell);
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
    for (const StatusResponse* answer : answers) add_why_away(node, *answer);
  }
  std::ranges::sort(cell.nodes, {}, &NodeStatus::id);
  return cell;
}

}  // namespace

void Core::status(Ref ref, Instant now, Effects& fx, StatusRequest asked) {
  begin_event();
  Survey survey;
  survey.id = ++last_survey_;
  survey.ref = ref;
  survey.question = asked;
  survey.deadline = survey.until = now + options_.request_timeout;
  survey.next_step = now;
  surveys_.push_back(std::move(survey));
  settle(now, fx);
}

void Core::continue_surveys(Instant now, Effects& fx) {
  for (size_t i = 0; i < surveys_.size();) {
    step_survey(surveys_[i], now, fx);
    if (survey_over(surveys_[i], now)) {
      end_survey(surveys_[i], now, fx);
      surveys_.erase(surveys_.begin() + static_cast<std::ptrdiff_t>(i));
    } else {
      ++i;
    }
  }
}

void Core::step_survey(Survey& survey, Instant now, Effects& fx) {
  using State = Router::Node::State;
  bool retry = survey.next_step <= now;
  if (retry) survey.next_step = now + kSurveyStep;
  survey.nodes.resize(router_.nodes().size());
  bool anybody = std::any_of(survey.nodes.begin(), survey.nodes.end(),
                             [](const Survey::Asked& node) { return node.status.has_value(); });
  Router::Questions questions;
  for (uint32_t i = 0; i < survey.nodes.size(); ++i) {
    Survey::Asked& asked = survey.nodes[i];
    const Router::Node& node = router_.nodes()[i];
    if (node.state == State::kUp) {
      // One that stands still owes its answer to an earlier question: another one would lie there,
      // too.
      if (node.asked && now - node.asked_at >= kSurveyWait) continue;
      if (!asked.asked) questions.push_back(i);
      asked.asked = true;
    } else if (node.state == State::kIdle || node.state == State::kBackingOff) {
      // Once each; again and again only while nobody at all has answered.
      bool again = !anybody && retry && node.retry_at <= now;
      if (!asked.tried || again) router_.connect(i, now, fx);
      asked.tried = true;
      asked.asked = false;
    }
  }
  ask(questions, survey.id, survey.question, now, fx);
}

void Core::on_survey_status(uint64_t id, uint32_t node, const StatusResponse& status, Instant now) {
  for (Survey& survey : surveys_) {
    if (survey.id != id) continue;
    survey.nodes[node].status = status;
    survey.until = std::min(survey.until, now + kSurveyWait);
    for (const auto& member : status.members) {
      router_.find(member.id, member.address, status.cell);
    }
  }
}

bool Core::survey_over(const Survey& survey, Instant now) const {
  if (survey.until <= now) return true;
  bool answered = false;
  for (uint32_t i = 0; i < router_.nodes().size(); ++i) {
    if (i >= survey.nodes.size()) return false;  // just heard of
    const Survey::Asked& asked = survey.nodes[i];
    answered |= asked.status.has_value();
    bool failed = asked.tried && router_.nodes()[i].state == Router::Node::State::kBackingOff;
    if (!asked.status && !failed) return false;
  }
  return answered || router_.refusal().has_value();
}

void Core::end_survey(Survey& survey, Instant now, Effects& fx) {
  std::map<uint64_t, Answers> cells;
  for (const Survey::Asked& asked : survey.nodes) {
    if (asked.status) cells[asked.status->cell].push_back(&*asked.status);
  }
  if (cells.empty()) {
    Failure silence{Code::unavailable,
                    "no node of the cell was reached in time (" + router_.complaint(now) + ")",
                    {}};
    fx.completions.push_back({survey.ref, router_.refusal().value_or(std::move(silence))});
    return;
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
  fx.completions.push_back({survey.ref, std::move(status)});
}

}  // namespace holdfast::client
