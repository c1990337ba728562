// Surveys: collects the status of every member of the cell, for Cell::status().
//
// A survey queries the configured endpoints, and then the members that they list. If a member's
// address leads to an unknown cell (Router::counts), that node is not reported or asked to verify.
#pragma once

#include <optional>
#include <vector>

#include "bindings/cpp/src/core/router.h"

namespace holdfast::client {

// After the first response, a survey waits this long plus two round trips for the other nodes. Any
// activity on a pending node's connection restarts the wait.
constexpr base::Duration kSurveyWait = base::Duration::from_ms(1000);
constexpr base::Duration kSurveyStep = base::Duration::from_ms(20);

class Surveys {
 public:
  struct Question {
    uint64_t survey = 0;
    uint32_t node = 0;
    StatusRequest request;
  };

  explicit Surveys(Router& router) : router_(router) {}

  void begin(Ref ref, StatusRequest request, base::Instant now, base::Instant deadline);
  // Connects to the nodes, and completes finished surveys. Returns the status requests to send.
  std::vector<Question> step(base::Instant now, Effects& fx);
  // Call this after the router has processed the response.
  void on_status(uint64_t survey, uint32_t node, const StatusResponse& status, base::Instant now);
  void fail_all(const Failure& why, Effects& fx);
  bool awaits_first_response() const;
  base::Instant next_timer() const;

 private:
  struct Asked {
    bool tried = false;     // a connection was attempted
    bool detoured = false;  // a connection through a relay was attempted
    std::optional<StatusRequest> request;
    ConnectionId connection = 0;  // on which the request was sent
    std::optional<StatusResponse> status;
  };
  struct Survey {
    uint64_t id = 0;
    Ref ref = 0;
    StatusRequest request;
    base::Instant deadline;
    base::Instant next_step;
    std::vector<Asked> nodes;  // indexed like Router::endpoints()
    base::Instant first_answer = base::kNever;
    base::Duration round_trip = {};  // to the farthest node that has answered
  };

  void step(Survey& survey, base::Instant now, Effects& fx, std::vector<Question>& questions);
  base::Instant end_of(const Survey& survey) const;
  bool is_over(const Survey& survey, base::Instant now) const;
  Outcome outcome_of(const Survey& survey, base::Instant now) const;

  Router& router_;
  std::vector<Survey> surveys_;
  uint64_t last_id_ = 0;
};

}  // namespace holdfast::client
