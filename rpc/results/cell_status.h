// The only merge of the nodes' reports into the status of a cell, for the library and for HTTP.
//
// Each node judges what it sees (daemon/services/findings.h). The merge adds what no node can know
// alone: a member that doesn't answer, a cell without a leader or a majority, and two cells. The
// order of the reports makes no difference.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "lockcore/base/ballot.h"
#include "rpc/results/results.h"

namespace holdfast::rpc {

namespace severity {
constexpr const char* kCritical = "critical";  // locks or data are at stake now
constexpr const char* kWarning = "warning";    // somebody should act soon
constexpr const char* kNote = "note";          // may be meant so
}  // namespace severity

// Part of the protocol: the message of a finding about one node begins with this.
inline std::string finding_subject(uint64_t node) {
  return "node " + std::to_string(node);
}

// Part of the protocol: a full node refuses a connection with these words, and sends no report.
constexpr const char* kFullNodeRefusal =
    "this node has as many connections as it may have: ask another one, or later";
constexpr const char* kFullNodeAdvice =
    "Find the client that leaks connections, or raise max-connections and the open file limit. "
    "Root can still connect through the node's unix socket.";
// Part of the protocol: why a link between nodes is down ends in these words if nothing listens at
// the address (strerror's text for ECONNREFUSED), or if a certificate is banned.
constexpr const char* kNobodyListens = "Connection refused";
constexpr const char* kBanRefusal = " is banned";
constexpr const char* kBannedNodeAdvice =
    "Give the banned node a new certificate (see docs/security.md), or remove it from the cell.";

// A finding as its node reports it.
struct NodeFinding {
  Finding finding;
  uint64_t peer = 0;        // the other end of the link that it is about; 0: it is about none
  bool costs_vote = false;  // the cell can't count on the reporting node
};

// One node's answer to Cell.status.
struct NodeReport {
  NodeStatus node;
  uint64_t cell = 0;
  uint64_t revision = 0;
  base::Ballot ballot;
  bool active = false;  // leads, and its NewLeader is applied
  uint64_t leader = 0;  // the id of the leader that it knows; 0: none
  std::string leader_address;
  std::vector<Member> members;
  uint64_t config_version = 0;
  uint64_t cell_level = 0;
  std::vector<std::pair<uint64_t, std::string>> away;  // members that it has no link with, and why
  std::vector<std::pair<uint64_t, std::string>> certificates = {};  // as it has seen them
  uint64_t news = 0;  // changes with the leader that it knows; 0: an older node, which can't wait
  std::vector<uint64_t> heard = {};                       // members that answered it a moment ago
  std::optional<std::vector<NodeFinding>> findings = {};  // nullopt: an older node
  // For a client that asked: see Ticket in the schema. 0: none.
  uint64_t ticket = 0;
  uint64_t ticket_kept_until_ms = 0;
};

// How the reports were gathered.
struct Vantage {
  uint64_t asker = 0;        // the node that asked the others; 0: a client did
  bool asked_others = true;  // false: the asker's own report is the only one
  // Addresses of members at which a client found another cell, each with its explanation.
  std::vector<std::pair<std::string, std::string>> strangers = {};
  // Addresses that gave no report, each with the error.
  std::vector<std::pair<std::string, std::string>> errors = {};
};

// `reports` must not be empty.
CellStatus cell_status(const std::vector<const NodeReport*>& reports, const Vantage& vantage);

}  // namespace holdfast::rpc
