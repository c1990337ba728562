// How a trace shows messages and writes. An entry is `slot:ballot:value`.
#pragma once

#include <string>

#include "lockcore/base/log_row.h"
#include "lockcore/paxos/message.h"

namespace holdfast::paxos::test {

std::string entry_text(const base::Entry& entry);
std::string message_text(const Message& message);
std::string write_text(const base::LogWrite& write);

}  // namespace holdfast::paxos::test
