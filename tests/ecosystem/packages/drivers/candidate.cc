// The C++ library behind the commands of driver.py that an election needs. Commands for a grant
// refer to the latest campaign.
#include <holdfast/holdfast.h>

#include <chrono>
#include <cstdlib>
#include <iostream>
#include <map>
#include <mutex>
#include <optional>
#include <sstream>
#include <string>
#include <thread>

namespace {

using Arguments = std::map<std::string, std::string>;

void say(const std::string& id, const std::string& reply) {
  static std::mutex mutex;
  const std::lock_guard lock(mutex);
  std::cout << id << ' ' << reply << std::endl;
}

std::string state_of(const std::optional<holdfast::Leader>& leader) {
  if (!leader) return "vacant";
  std::string hex = " x";
  for (const unsigned char byte : leader->value) {
    hex += {"0123456789abcdef"[byte >> 4], "0123456789abcdef"[byte & 15]};
  }
  return std::to_string(leader->token) + hex + hex + " " + leader->owner.host + " " +
         std::to_string(leader->owner.pid);
}

class Candidate {
 public:
  std::string run(const std::string& id, const std::string& verb, const Arguments& given) {
    if (verb == "campaign") return campaign(given);
    if (verb == "observe") return observe(id, given.at("name"));
    const std::lock_guard lock(mutex_);
    if (verb == "held") return grant_->held() ? "true" : "false";
    grant_->release();
    return "";
  }

 private:
  std::string campaign(const Arguments& given) {
    auto session = cell_.open_session({.ttl = std::chrono::milliseconds(stoi(given.at("ttl")))});
    auto won = session.election(given.at("name"), given.at("value")).acquire();
    const std::lock_guard lock(mutex_);
    grant_ = std::move(won);
    session_ = std::move(session);
    return std::to_string(grant_->token());
  }

  std::string observe(const std::string& id, const std::string& name) {
    auto observer = cell_.observe(name);
    for (int count = 1; const auto term = observer.next(); ++count) {
      say(id + "/" + std::to_string(count), "ok " + state_of(term->leader));
    }
    return "";
  }

  holdfast::Cell cell_ = holdfast::Cell::connect();
  std::mutex mutex_;
  std::optional<holdfast::Session> session_;
  std::optional<holdfast::Grant> grant_;
};

}  // namespace

int main() {
  Candidate candidate;
  for (std::string line; std::getline(std::cin, line);) {
    std::thread([&candidate, line] {
      std::istringstream words(line);
      std::string id, verb;
      words >> id >> verb;
      Arguments given;
      for (std::string word; words >> word;) {
        given[word.substr(0, word.find('='))] = word.substr(word.find('=') + 1);
      }
      try {
        say(id, "ok " + candidate.run(id, verb, given));
      } catch (const holdfast::Error& error) {
        say(id, std::string("failed ") + error.what());
      }
    }).detach();
  }
  std::_Exit(0);  // the threads still use the candidate
}
