// How notices and refusals name nodes, cells and configurations.
#pragma once

#include <string>
#include <vector>

#include "lockcore/base/config.h"

namespace holdfast::paxos {

// Part of the protocol: precedes a refusal's reason where a status says why a link is down.
inline constexpr const char* kRefusedPrefix = "refused: ";

// "node 2 (10.0.0.2:7420)"
std::string node_text(base::NodeId id, const std::string& address);
// "cell 00c0ffee00c0ffee"
std::string cell_text(base::CellId cell);
// "1=host:port,2=host:port". Hellos carry this form, and founders compare it.
std::string cluster_text(const std::vector<base::Member>& members);
// "voters 1=host:port,2=host:port; learners 4=host:port"
std::string membership_text(const base::Config& config);

}  // namespace holdfast::paxos
