#include "bindings/cpp/src/core/surveys.h"

#include <algorithm>

#include "rpc/results/cell_status.h"

namespace holdfast::client {

using base::Instant;
using base::kNever;

void Surveys::begin(Ref ref, StatusRequest request, Instant now, Instant deadline) {
  surveys_.push_back({++last_id_, ref, request, deadline, now, {}});
}

void Surveys::fail_all(const Failure& why, Effects& fx) {
  for (const Survey& survey : surveys_) fx.completions.push_back({survey.ref, why});
  surveys_.clear();
}

bool Surveys::awaits_first_response() const {
  return std::ranges::find(surveys_, kNever, &Survey::first_answer) != surveys_.end();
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
  bool retry = survey.next_step <= now;
  if (retry) survey.next_step = now + kSurveyStep;
  survey.nodes.resize(router_.endpoints().size());
  bool anybody = std::ranges::any_of(survey.nodes, [](const Asked& it) { return !!it.status; });
  for (uint32_t i = 0; i < survey.nodes.size(); ++i) {
    Asked& asked = survey.nodes[i];
    const Endpoint& node = router_.endpoints()[i];
    if (node.is_up()) {
      // The router has switched to another connection, which responded first.
      if (!asked.status && asked.connection != node.connection()) asked.request.reset();
      // One that stands still owes its answer to an earlier question: another one would lie there,
      // too.
      const Connection& current = *node.current();
      if (asked.request || (current.asked && now - current.asked_at >= kSurveyWait)) continue;
      const bool is_ours = router_.counts(i) || (router_.was_given(i) && !router_.has_named_cell());
      asked.request = is_ours ? survey.request : StatusRequest{};
      asked.connection = node.connection();
      questions.push_back({survey.id, i, *asked.request});
    } else if (node.is_connecting()) {
      router_.allow_relay(i, now, fx);
    } else {
      // Once each; again and again only while nobody at all has answered.
      const bool again = !anybody && retry && node.failures.retry_at <= now;
      const bool detours =
          !node.failures.stranger.empty() && !node.seen().is_detour && !asked.detoured;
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
  const bool is_shown = counts || (status.cell == 0 && !router_.has_named_cell());
  if (survey == surveys_.end() || !is_shown) return;
  Asked& asked = survey->nodes[node];
  if (counts && asked.request.value_or(StatusRequest{}).verify != survey->request.verify) {
    return asked.request.reset();  // it has shown its cell, and gets the real question now
  }
  asked.status = status;
  survey->first_answer = std::min(survey->first_answer, now);
  survey->round_trip =
      std::max(survey->round_trip, router_.endpoints()[node].patience().round_trip());
  if (!counts) return;
  for (const auto& member : status.members) router_.find(member.id, member.address, status.cell);
}

Instant Surveys::end_of(const Survey& survey) const {
  if (survey.first_answer == kNever) return survey.deadline;
  Instant last = survey.first_answer + survey.round_trip * 2;
  for (uint32_t i = 0; i < survey.nodes.size(); ++i) {
    const Endpoint& node = router_.endpoints()[i];
    if (survey.nodes[i].status || node.connection() == 0) continue;
    const base::Duration round_trip = std::max(survey.round_trip, node.patience().round_trip());
    last =
        std::max(last, std::max(survey.first_answer, node.patience().heard_at()) + round_trip * 2);
  }
  return std::min(survey.deadline, last + kSurveyWait);
}

bool Surveys::is_over(const Survey& survey, Instant now) const {
  if (end_of(survey) <= now) return true;
  bool answered = false;
  for (uint32_t i = 0; i < router_.endpoints().size(); ++i) {
    if (i >= survey.nodes.size()) return false;  // just heard of
    const Asked& asked = survey.nodes[i];
    answered |= asked.status.has_value();
    bool failed = asked.tried && router_.endpoints()[i].is_backing_off();
    if (!asked.status && !failed) return false;
  }
  return answered || router_.refusal().has_value();
}

Outcome Surveys::outcome_of(const Survey& survey, Instant now) const {
  std::vector<const StatusResponse*> reports;
  for (const Asked& asked : survey.nodes) {
    if (asked.status) reports.push_back(&*asked.status);
  }
  if (reports.empty()) {
    const std::string why = router_.complaint(now);
    return router_.refusal().value_or(
        Failure{Code::unavailable, "no node of the cell was reached in time (" + why + ")", {}});
  }
  rpc::Vantage vantage;
  for (const Endpoint& node : router_.endpoints()) {
    const Endpoint::Failures& failed = node.failures;
    if (!failed.stranger.empty()) vantage.strangers.emplace_back(node.address, failed.stranger);
    if (!failed.last_error.empty()) vantage.errors.emplace_back(node.address, failed.last_error);
  }
  return rpc::cell_status(reports, vantage);
}

}  // namespace holdfast::client
