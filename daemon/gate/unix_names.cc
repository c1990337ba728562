#include "daemon/gate/unix_names.h"

#include <grp.h>
#include <pwd.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <fstream>
#include <mutex>
#include <string>
#include <system_error>
#include <thread>
#include <utility>

#include "lockcore/locks/validate.h"

namespace holdfast::daemon {
namespace {

constexpr auto kNamesAreFreshFor = base::Duration::from_ms(10'000);
constexpr auto kWaitForNames = 1000 * kj::MILLISECONDS;
constexpr size_t kMaxNameLookups = 32;  // concurrent lookup threads
constexpr size_t kMaxKnownUsers = 4096;
constexpr size_t kMaxUnixNameBytes = 64;
constexpr size_t kMaxUserEntryBytes = 16 * 1024 * 1024;  // a group's entry lists all its members

unsigned overflow_id(const char* file) {
  unsigned id = 0;
  return std::ifstream(file) >> id ? id : 65534;
}

bool is_usable_name(const std::string& name) {
  const auto is_control = [](unsigned char c) { return c < 0x20 || c == 0x7f; };
  return !name.empty() && name.size() <= kMaxUnixNameBytes && locks::is_utf8(name) &&
         std::ranges::none_of(name, is_control);
}

// Returns the ID's name, or its number if it has no usable name. nullopt: the lookup failed.
template <class Entry, class Get>
std::optional<std::string> name_of_id(unsigned id, Get get, char* Entry::*name) {
  for (std::vector<char> room(4096); room.size() <= kMaxUserEntryBytes;
       room.resize(room.size() * 4)) {
    Entry entry{};
    Entry* found = nullptr;
    const int error = get(id, &entry, room.data(), room.size(), &found);
    if (error == ERANGE) continue;
    if (error != 0 && error != ENOENT && error != ESRCH) break;
    return found != nullptr && is_usable_name(entry.*name) ? entry.*name : std::to_string(id);
  }
  return std::nullopt;
}

std::optional<base::Principal> named_principal(uid_t user, const std::vector<gid_t>& groups) {
  const auto name = name_of_id(user, getpwuid_r, &passwd::pw_name);
  if (!name) return std::nullopt;
  base::Principal principal{.name = "unix:" + *name};
  for (const gid_t id : groups) {
    const auto of_group = name_of_id(id, getgrgid_r, &group::gr_name);
    if (!of_group) return std::nullopt;
    principal.groups.push_back("@unix:" + *of_group);
  }
  return principal;
}

}  // namespace

struct UnixNames::Liveness {
  std::mutex mutex;
  bool is_alive = true;  // false once the UnixNames has been destroyed
};

UnixNames::UnixNames(rpc::UvEventPort& port)
    : port_(port),
      overflow_user_(overflow_id("/proc/sys/kernel/overflowuid")),
      overflow_group_(overflow_id("/proc/sys/kernel/overflowgid")),
      liveness_(std::make_shared<Liveness>()) {}

UnixNames::~UnixNames() {
  const std::lock_guard lock(liveness_->mutex);
  liveness_->is_alive = false;
}

// Returns nullopt if the process can't be identified, and so is unauthenticated.
std::optional<UnixNames::Ids> UnixNames::ids_of(int socket) const {
  ucred who{};
  socklen_t length = sizeof who;
  if (getsockopt(socket, SOL_SOCKET, SO_PEERCRED, &who, &length) != 0) return std::nullopt;
  // A2: the kernel reports the overflow uid for every user outside this user namespace's mapping.
  // That uid therefore identifies nobody, even if the daemon itself runs under it.
  if (who.uid == overflow_user_) return std::nullopt;
  Ids ids{who.uid, {}};
  length = 0;
  getsockopt(socket, SOL_SOCKET, SO_PEERGROUPS, nullptr, &length);  // only queries the size
  ids.groups.resize(length / sizeof(gid_t));
  if (getsockopt(socket, SOL_SOCKET, SO_PEERGROUPS, ids.groups.data(), &length) != 0) {
    ids.groups.clear();
  }
  std::erase(ids.groups, who.gid);
  ids.groups.insert(ids.groups.begin(), who.gid);
  std::erase(ids.groups, overflow_group_);
  return ids;
}

kj::Promise<rpc::Proof> UnixNames::prove(int socket) {
  const std::optional<Ids> ids = ids_of(socket);
  if (!ids) return rpc::Proof{.channel = rpc::Proof::Channel::kUnix};
  if (known_.size() >= kMaxKnownUsers) {
    std::erase_if(known_, [](const auto& each) { return !each.second.is_asked; });
  }
  Known& known = known_[*ids];
  if (!known.principal || rpc::boottime_now() - known.at > kNamesAreFreshFor) look_up(*ids);
  // Use the cached result while it is being refreshed.
  if (known.principal || !known.is_asked) return proof_of(*ids);
  std::erase_if(known.waiting, [](auto& caller) { return !caller->isWaiting(); });
  auto answer = kj::newPromiseAndFulfiller<void>();
  known.waiting.push_back(kj::mv(answer.fulfiller));
  return answer.promise.exclusiveJoin(port_.timer().afterDelay(kWaitForNames))
      .then([this, asked = *ids] { return proof_of(asked); });
}

void UnixNames::look_up(const Ids& ids) {
  Known& known = known_[ids];
  if (known.is_asked || lookups_ >= kMaxNameLookups) return;
  const auto work = [this, ids, liveness = liveness_] {
    const auto found = named_principal(ids.user, ids.groups);
    const std::lock_guard lock(liveness->mutex);
    if (!liveness->is_alive) return;
    port_.post([this, ids, found, liveness] {
      if (liveness->is_alive) finish(ids, found);
    });
  };
  try {
    std::thread(work).detach();
  } catch (const std::system_error&) {
    return;  // treated like a failed lookup
  }
  known.is_asked = true;
  ++lookups_;
}

void UnixNames::finish(const Ids& ids, const std::optional<base::Principal>& found) {
  Known& known = known_[ids];
  known.is_asked = false;
  known.at = rpc::boottime_now();
  --lookups_;
  if (found) known.principal = found;
  for (auto& caller : std::exchange(known.waiting, {})) caller->fulfill();
}

rpc::Proof UnixNames::proof_of(const Ids& ids) const {
  rpc::Proof proof{.channel = rpc::Proof::Channel::kUnix};
  const auto known = known_.find(ids);
  if (const auto named = known != known_.end() ? known->second.principal : std::nullopt) {
    proof.principal = *named;
  } else {
    proof.is_unnamed = true;
    proof.principal.name = "unix:" + std::to_string(ids.user);
    for (const gid_t id : ids.groups) {
      proof.principal.groups.push_back("@unix:" + std::to_string(id));
    }
  }
  proof.principal.local_admin = ids.user == 0 || ids.user == geteuid();
  return proof;
}

}  // namespace holdfast::daemon
