// The C++ client behind the commands that holders.py describes.
#include <holdfast/holdfast.h>
#include <malloc.h>

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <iostream>
#include <map>
#include <optional>
#include <sstream>
#include <string>
#include <thread>
#include <utility>

namespace {

struct Command {
  std::string worker;
  std::string verb;
  std::string name;
  int wait_ms = 0;
};

std::string run(holdfast::Cell& cell, std::optional<holdfast::Grant>& grant,
                const Command& command) {
  if (command.verb == "lock") {
    grant = cell.lock(command.name).acquire(std::chrono::milliseconds(command.wait_ms));
    return grant ? std::to_string(grant->token()) : "busy";
  }
  if (command.verb == "held") return grant && grant->held() ? "true" : "false";
  if (command.verb == "release") {
    if (auto taken = std::exchange(grant, std::nullopt)) taken->release();
    return "";
  }
  if (command.verb == "observe") {
    auto observer = cell.observe(command.name);
    while (observer.next()) {
    }
    return "";
  }
  const auto heap = mallinfo2();
  return std::to_string(heap.uordblks + heap.hblkhd);
}

}  // namespace

int main() {
  auto cell = holdfast::Cell::connect();
  std::map<std::string, std::optional<holdfast::Grant>> grants;
  for (std::string line; std::getline(std::cin, line);) {
    Command command;
    std::istringstream(line) >> command.worker >> command.verb >> command.name >> command.wait_ms;
    std::thread([&cell, &grant = grants[command.worker], command] {
      std::string response;
      try {
        response = "ok " + run(cell, grant, command);
      } catch (const holdfast::Error& error) {
        response = std::string("failed ") + error.what();
      }
      std::ranges::replace(response, '\n', ' ');
      std::printf("%s %s\n", command.worker.c_str(), response.c_str());
      std::fflush(stdout);
    }).detach();
  }
  std::_Exit(0);  // the threads still use the cell
}
