#include "tests/sim/workload.h"

#include <algorithm>

#include "tests/sim/client.h"
#include "tests/sim/library/library_client.h"

namespace holdfast::sim {

Workload::Workload(World& world, Cluster& cluster, const Options& options,
                   std::vector<Survivor> survivors)
    : world_(world),
      cluster_(cluster),
      options_(options),
      beliefs_(world),
      reads_(world),
      holds_(world, cluster.model(), beliefs_),
      connections_(world, cluster) {
  for (uint32_t i = 0; i < options.client_count(); ++i) {
    clients_.push_back(std::make_unique<Client>(world, cluster, beliefs_, reads_, options, i));
  }
  for (uint32_t i = 0; i < options.program_count(); ++i) {
    programs_.push_back(std::make_unique<LibraryClient>(world, connections_, leases_, beliefs_,
                                                        holds_, reads_, cluster.fence(), options,
                                                        options.client_count() + i));
  }
  for (uint32_t i = 0; i < options.tenants; ++i) {
    tenants_.push_back(std::make_unique<Tenant>(world, cluster, reads_, tenancy_, options, i));
  }
  for (Survivor& survivor : survivors) {
    const uint32_t host = survivor.host;
    program(host)->begin_with(std::move(survivor));
  }
}

Workload::~Workload() = default;

void Workload::start() {
  for (size_t i = 1; i < clients_.size(); ++i) clients_[i]->set_caller(*clients_[i - 1]);
  for (auto& client : clients_) client->start();
  for (auto& program : programs_) program->start();
  for (auto& tenant : tenants_) tenant->start();
}

void Workload::drain() {
  for (auto& client : clients_) client->drain();
  for (auto& program : programs_) program->drain();
  for (auto& tenant : tenants_) tenant->drain();
}

void Workload::keep_sessions() {
  for (auto& program : programs_) {
    if (program->idle()) program->keep_sessions();  // else it is cut off
  }
}

std::vector<Survivor> Workload::survivors() {
  std::vector<Survivor> found;
  for (auto& program : programs_) {
    if (auto survivor = program->survivor()) found.push_back(std::move(*survivor));
  }
  return found;
}

std::optional<std::string> Workload::unsettled() const {
  for (const auto& client : clients_) {
    if (!client->idle()) return "not everything was answered: " + client->describe();
  }
  for (const auto& tenant : tenants_) {
    if (!tenant->idle()) return "not everything was answered: " + tenant->describe();
  }
  // A program that began, or was cut off, while all nodes were gone that it had been told of knows
  // nobody to ask.
  const bool knows_anybody = cluster_.is_found();
  bool is_cut_off = false;
  for (const auto& program : programs_) {
    if (!program->idle()) {
      if (knows_anybody && !program->is_left_behind(cluster_.config())) {
        return "not everything was answered: " + program->describe();
      }
      is_cut_off = true;
    } else if (!program->knows_members(cluster_.config().version)) {
      return program->describe() + ", and knows an older membership than its renewals tell of";
    }
  }
  if (is_cut_off) return std::nullopt;  // it can't release what it has
  return unsettled_leases();
}

// G5: what nobody keeps any more has ended: leases of those who vanished, and holds that were
// released, whether anybody waited for the answer or not.
std::optional<std::string> Workload::unsettled_leases() const {
  const auto active = cluster_.active_node();
  if (!active) return std::nullopt;
  const locks::LockTable& table = *cluster_.table(*active);
  for (const base::LeaseId lease : table.lease_ids({}, SIZE_MAX)) {
    const bool wanted =
        std::ranges::any_of(clients_, [lease](const auto& c) { return c->lease() == lease; }) ||
        std::ranges::any_of(programs_, [lease](const auto& p) { return p->wants(lease); });
    if (!wanted) return "lease " + std::to_string(lease.value) + " never ends";
  }
  if (table.needs_slices()) return "an ended lease keeps holds or keys, or a lock its backlog";
  if (table.counts().holds == 0) return std::nullopt;
  const base::HoldRow hold = table.rows().holds.front();
  return hold.lock + " stays held with token " + std::to_string(hold.token.value) +
         " although everybody has released it";
}

LibraryClient* Workload::program(uint32_t client) {
  return client < clients_.size() ? nullptr : programs_[client - clients_.size()].get();
}

void Workload::stand_still(uint32_t client, bool on) {
  if (LibraryClient* library = program(client)) {
    return on ? library->stand_still() : library->go_on();
  }
  if (on) return clients_[client]->stand_still();
  clients_[client]->go_on();
}

void Workload::set_clock_factor(uint32_t client, double factor) {
  if (factor != 1) beliefs_.distrust(client);
  if (LibraryClient* library = program(client)) return library->set_clock_factor(factor);
  clients_[client]->set_clock_factor(factor);
}

void Workload::cut(uint32_t client, base::NodeId node, bool silently) {
  connections_.cut(client, node, silently);
}

void Workload::kill(uint32_t client, bool vanish) {
  if (LibraryClient* library = program(client)) library->kill(vanish);
}

void Workload::revive(uint32_t client) {
  if (LibraryClient* library = program(client)) library->revive();
}

void Workload::end_faults() {
  for (uint32_t client = 0; client < size(); ++client) {
    LibraryClient* library = program(client);
    set_clock_factor(client, 1);
    const auto stands_still = [&] {
      return library ? library->stands_still() : clients_[client]->stands_still();
    };
    while (stands_still()) stand_still(client, false);
  }
}

uint64_t Workload::operations() const {
  uint64_t sum = 0;
  for (const auto& client : clients_) sum += client->operations;
  for (const auto& program : programs_) sum += program->operations();
  return sum;
}

uint64_t Workload::grants() const {
  uint64_t sum = 0;
  for (const auto& client : clients_) sum += client->grants;
  for (const auto& program : programs_) sum += program->grants();
  return sum;
}

}  // namespace holdfast::sim
