// Surveys: asking every member of the cell how it is (Cell::status).
//
// A survey begins with the given nodes, and goes on to the members that they name. Only the answers
// of nodes that count (router.h) are shown, and only those nodes are asked to verify their disks.
#pragma once

#include <optional>
#include <vector>

#include "bindings/cpp/src/core/router.h"

namespace holdfast::client {

// A survey waits this long for the others after the first node answered, or after their last sign
// of life, and two round trips more.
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
  // Connects to the nodes, and completes the surveys that are over. Returns what is to be asked.
  std::vector<Question> step(base::Instant now, Effects& fx);
  // After the router has seen the answer.
  void on_status(uint64_t survey, uint32_t node, const StatusResponse& status, base::Instant now);
  void fail_all(const Failure& why, Effects& fx);
  bool awaits_first_response() const;
  base::Instant next_timer() const;

 private:
  struct Asked {
    bool tried = false;     // connecting was tried
    bool detoured = false;  // the same through another node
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
    std::vector<Asked> nodes;  // parallel to the router's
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
