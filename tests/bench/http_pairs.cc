// Acquire+release pairs over HTTP: each client has its own connection, session and lock. It puts
// the same load on etcd's JSON gateway, as a guarded put and a delete. Prints pairs a second.
//
// usage: http_pairs holdfast|etcd IPV4:PORT,... CLIENTS SECONDS
// The clients are assigned to the addresses in turn.
#include <arpa/inet.h>
#include <fmt/format.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <unistd.h>

#include <chrono>
#include <cstdlib>
#include <string>
#include <string_view>
#include <vector>

#include "tests/bench/endpoints.h"

namespace {

[[noreturn]] void die(std::string_view why) {
  fmt::print(stderr, "http_pairs: {}\n", why);
  std::exit(1);
}

std::string string_field(const std::string& answer, const std::string& name) {
  const std::string key = "\"" + name + "\":\"";
  const size_t found = answer.find(key);
  if (found == answer.npos) die("an answer lacks " + name + ": " + answer);
  const size_t begin = found + key.size();
  return answer.substr(begin, answer.find('"', begin) - begin);
}

class Client {
 public:
  Client(bool is_etcd, const std::string& address, int number)
      : is_etcd_(is_etcd),
        fd_(socket(AF_INET, SOCK_STREAM, 0)),
        // Sixteen digits are a name, and are base64 too, as etcd wants its keys.
        name_(fmt::format("{:08}{:08}", getpid(), number)) {
    const size_t colon = address.rfind(':');
    sockaddr_in to{AF_INET, htons(static_cast<uint16_t>(std::stoi(address.substr(colon + 1))))};
    const int on = 1;
    if (inet_pton(AF_INET, address.substr(0, colon).c_str(), &to.sin_addr) != 1 ||
        connect(fd_, reinterpret_cast<const sockaddr*>(&to), sizeof to) != 0 ||
        setsockopt(fd_, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on) != 0) {
      die("can't connect to " + address);
    }
    is_etcd ? post("/v3/lease/grant", R"({"TTL":3600})") : post("/v1/sessions", "{}");
  }

  int fd() const { return fd_; }

  // Reads what has come, and sends the next request after a whole answer. True: a pair is done.
  bool step() {
    char buffer[4096];
    const ssize_t count = read(fd_, buffer, sizeof buffer);
    if (count <= 0) die("the server hung up");
    input_.append(buffer, static_cast<size_t>(count));
    constexpr std::string_view kLength = "Content-Length: ";
    const size_t head = input_.find("\r\n\r\n"), length = input_.find(kLength);
    if (head == input_.npos) return false;
    if (length == input_.npos || !input_.starts_with("HTTP/1.1 20")) die(input_);
    if (input_.size() < head + 4 + std::stoul(input_.substr(length + kLength.size()))) return false;

    if (seq_ == 0) session_ = string_field(input_, is_etcd_ ? "ID" : "session");
    const bool has_released = seq_ != 0 && seq_ % 2 == 0;
    ++seq_ % 2 == 1 ? acquire() : release();
    input_.clear();
    return has_released;
  }

 private:
  void acquire() {
    if (!is_etcd_) {
      return post("/v1/sessions/" + session_ + "/acquire",
                  fmt::format(R"({{"seq":{},"locks":[{{"name":"{}"}}]}})", seq_, name_));
    }
    post("/v3/kv/txn",
         fmt::format(R"({{"compare":[{{"key":"{0}","target":"CREATE","create_revision":"0"}}],)"
                     R"("success":[{{"request_put":{{"key":"{0}","lease":"{1}"}}}}]}})",
                     name_, session_));
  }

  void release() {
    if (!is_etcd_) {
      return post("/v1/sessions/" + session_ + "/release",
                  fmt::format(R"({{"seq":{},"lock":"{}","token":"{}"}})", seq_, name_,
                              string_field(input_, "token")));
    }
    if (input_.find(R"("succeeded":true)") == input_.npos) die(input_);
    post("/v3/kv/deleterange", fmt::format(R"({{"key":"{}"}})", name_));
  }

  void post(const std::string& path, const std::string& body) const {
    const std::string request = fmt::format(
        "POST {} HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n"
        "Content-Length: {}\r\n\r\n{}",
        path, body.size(), body);
    if (send(fd_, request.data(), request.size(), MSG_NOSIGNAL) != std::ssize(request)) {
      die("can't send a request");
    }
  }

  const bool is_etcd_;
  const int fd_;
  const std::string name_;
  std::string session_, input_;
  uint64_t seq_ = 0;
};

}  // namespace

int main(int argc, char** argv) {
  if (argc != 5) die("usage: http_pairs holdfast|etcd IPV4:PORT,... CLIENTS SECONDS");
  const auto addresses = split_endpoints(argv[2]);
  std::vector<Client> clients;
  std::vector<pollfd> watched;
  for (int i = 0; i < std::stoi(argv[3]); ++i) {
    const std::string& address = addresses.at(clients.size() % addresses.size());
    watched.push_back(
        {clients.emplace_back(std::string_view(argv[1]) == "etcd", address, i).fd(), POLLIN, 0});
  }
  using Clock = std::chrono::steady_clock;
  const int seconds = std::stoi(argv[4]);
  const auto warm = Clock::now() + std::chrono::seconds(1);
  uint64_t pairs = 0;
  for (auto now = Clock::now(); now < warm + std::chrono::seconds(seconds); now = Clock::now()) {
    if (poll(watched.data(), watched.size(), 10'000) <= 0) die("the server doesn't answer");
    for (size_t i = 0; i < clients.size(); ++i) {
      if (watched[i].revents != 0 && clients[i].step() && now >= warm) ++pairs;
    }
  }
  fmt::print("{}\n", static_cast<double>(pairs) / seconds);
  return 0;
}
