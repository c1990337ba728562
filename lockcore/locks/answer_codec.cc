// Answers as Cap'n Proto messages, and the values that they share with commands.
#include <capnp/any.h>
#include <fmt/format.h>

#include "lockcore/base/limits.h"
#include "lockcore/locks/codec.h"

namespace holdfast::locks {

HF_DEFINE_VALUE(Answer);

namespace codec {
namespace {

// A reader takes no more elements than a node writes, whatever length the list claims.
template <class List, class Take>
void take_at_most(size_t most, const List& list, Take take) {
  for (unsigned i = 0; i < list.size() && i < most; ++i) take(list[i]);
}

void put_answer(wire::Answer::Builder out, const ClientRegistered& answer) {
  out.setClientRegistered(answer.client.value);
}
void put_answer(wire::Answer::Builder out, const LeaseOpened& answer) {
  auto opened = out.initLeaseOpened();
  opened.setLease(answer.lease.value);
  opened.setTtlMs(answer.ttl_ms);
  opened.setSecret(data(answer.secret));
  opened.setDropOnDisconnect(answer.drop_on_disconnect);
}
void put_answer(wire::Answer::Builder out, const Granted& answer) {
  auto tokens = out.initGranted(static_cast<unsigned>(answer.tokens.size()));
  for (unsigned i = 0; i < tokens.size(); ++i) tokens.set(i, answer.tokens[i].value);
  if (answer.permit_numbers.empty()) return;
  auto lists = out.initPermitNumbers(static_cast<unsigned>(answer.permit_numbers.size()));
  for (unsigned i = 0; i < lists.size(); ++i) {
    const std::vector<uint32_t>& numbers = answer.permit_numbers[i];
    auto list = lists.init(i, static_cast<unsigned>(numbers.size()));
    for (unsigned n = 0; n < list.size(); ++n) list.set(n, numbers[n]);
  }
}
void put_answer(wire::Answer::Builder out, const Done& answer) {
  out.setDone(answer.revision.value);
}
void put_answer(wire::Answer::Builder out, const WaitCancelled&) {
  out.setWaitCancelled();
}
void put_answer(wire::Answer::Builder out, const TxnDone& answer) {
  auto done = out.initTxnDone();
  done.setSucceeded(answer.succeeded);
  done.setRevision(answer.revision.value);
  auto results = done.initResults(static_cast<unsigned>(answer.results.size()));
  for (unsigned i = 0; i < results.size(); ++i) {
    const OpResult& result = answer.results[i];
    switch (result.kind) {
      case OpResult::Kind::kNone: results[i].setNone(); break;
      case OpResult::Kind::kFound: fill_key(result.row, results[i].initFound()); break;
      case OpResult::Kind::kStored: fill_key(result.row, results[i].initStored()); break;
      case OpResult::Kind::kDeleted: results[i].setDeleted(true); break;
      case OpResult::Kind::kNotDeleted: results[i].setDeleted(false); break;
    }
  }
}
void put_answer(wire::Answer::Builder out, const base::Error& answer) {
  fill_error(answer, out.initError());
}

OpResult get_result(wire::OpResult::Reader in) {
  using Kind = OpResult::Kind;
  switch (in.which()) {
    case wire::OpResult::NONE: return {};
    case wire::OpResult::FOUND: return {Kind::kFound, read_key(in.getFound())};
    case wire::OpResult::STORED: return {Kind::kStored, read_key(in.getStored())};
    case wire::OpResult::DELETED: return {in.getDeleted() ? Kind::kDeleted : Kind::kNotDeleted, {}};
  }
  throw NotOfThisVersion{"a result of a transaction is of a kind that is not known"};
}

Granted get_granted(wire::Answer::Reader in) {
  Granted granted;
  const auto lists = in.getPermitNumbers();
  take_at_most(base::kMaxLocksPerAcquire, in.getGranted(), [&](uint64_t token) {
    const auto i = static_cast<unsigned>(granted.tokens.size());
    granted.add({token},
                i < lists.size() ? read_permit_numbers(lists[i]) : std::vector<uint32_t>());
  });
  return granted;
}

TxnDone get_txn_done(wire::Answer::TxnDone::Reader in) {
  TxnDone done{in.getSucceeded(), base::Revision{in.getRevision()}, {}};
  take_at_most(base::kMaxTxnOps, in.getResults(),
               [&](auto result) { done.results.push_back(get_result(result)); });
  return done;
}

}  // namespace

void fill_answer(const Answer& answer, wire::Answer::Builder out) {
  std::visit([&](const auto& body) { put_answer(out, body); }, answer);
}

void fill_error(const base::Error& error, wire::Error::Builder out) {
  out.setCode(static_cast<uint16_t>(error.code));
  out.setMessage(text(error.message));
  auto detail = out.initDetail(static_cast<unsigned>(error.detail.size()));
  for (unsigned i = 0; i < detail.size(); ++i) {
    detail[i].setName(text(error.detail[i].first));
    detail[i].setValue(text(error.detail[i].second));
  }
}

void fill_key(const base::KeyRow& row, wire::KeyValue::Builder out) {
  out.setKey(text(row.key));
  out.setValue(data(row.value));
  out.setCreateRevision(row.create.value);
  out.setRevision(row.revision.value);
  out.setVersion(row.version);
  out.setLease(row.lease.value);
}

// A text that is absent reads as empty, and takes no bytes.
void fill_owner(const base::Owner& owner, wire::Owner::Builder out) {
  if (!owner.host.empty()) out.setHost(text(owner.host));
  out.setPid(owner.pid);
  if (!owner.boot_id.empty()) out.setBootId(text(owner.boot_id));
  if (!owner.program.empty()) out.setProgram(text(owner.program));
  if (!owner.user.empty()) out.setUser(text(owner.user));
  if (!owner.reason.empty()) out.setReason(text(owner.reason));
  if (!owner.version.empty()) out.setVersion(text(owner.version));
  out.setStartedAtMs(owner.started_at_ms);
  if (!owner.proven.is_named()) return;
  base::Principal shown = owner.proven;
  std::erase_if(shown.groups, base::is_certificate);
  fill_principal(shown, out.initProven());
}

void fill_principal(const base::Principal& principal, wire::Principal::Builder out) {
  if (principal.is_named()) out.setName(text(principal.name));
  if (!principal.certificate.empty()) out.setCertificate(text(principal.certificate));
  out.setLocalAdmin(principal.local_admin);
  out.setExpired(principal.expired);
  auto groups = out.initGroups(static_cast<unsigned>(principal.groups.size()));
  for (unsigned i = 0; i < groups.size(); ++i) groups.set(i, text(principal.groups[i]));
}

void fill_ballot(const base::Ballot& ballot, wire::Ballot::Builder out) {
  out.setRound(ballot.round);
  out.setNode(ballot.node.value);
}

void fill_limits(const base::QuotaLimits& limits, wire::Limits::Builder out) {
  out.setLeases(limits.leases);
  out.setLocks(limits.locks);
  out.setWaiters(limits.waiters);
  out.setBytes(limits.bytes);
}

Answer read_answer(wire::Answer::Reader in) {
  switch (in.which()) {
    case wire::Answer::NONE: break;
    case wire::Answer::CLIENT_REGISTERED:
      return ClientRegistered{base::ClientId{in.getClientRegistered()}};
    case wire::Answer::LEASE_OPENED: {
      const auto opened = in.getLeaseOpened();
      return LeaseOpened{base::LeaseId{opened.getLease()}, opened.getTtlMs(),
                         get_data(opened.getSecret()), opened.getDropOnDisconnect()};
    }
    case wire::Answer::GRANTED: return get_granted(in);
    case wire::Answer::DONE: return Done{base::Revision{in.getDone()}};
    case wire::Answer::WAIT_CANCELLED: return WaitCancelled{};
    case wire::Answer::ERROR: return read_error(in.getError());
    case wire::Answer::TXN_DONE: return get_txn_done(in.getTxnDone());
  }
  throw NotOfThisVersion{fmt::format("answer kind {} is not known to this version",
                                     static_cast<uint16_t>(in.which()))};
}

base::Error read_error(wire::Error::Reader in) {
  base::Error error{static_cast<base::ErrorCode>(in.getCode()), get_text(in.getMessage()), {}};
  // A deadlock has the most: four for each step of its cycle.
  take_at_most(4 * base::kMaxCycleSteps, in.getDetail(), [&](auto detail) {
    error.detail.emplace_back(get_text(detail.getName()), get_text(detail.getValue()));
  });
  return error;
}

base::KeyRow read_key(wire::KeyValue::Reader in) {
  return {get_text(in.getKey()),
          get_data(in.getValue()),
          base::Revision{in.getCreateRevision()},
          base::Revision{in.getRevision()},
          in.getVersion(),
          base::LeaseId{in.getLease()}};
}

base::Owner read_owner(wire::Owner::Reader in) {
  return {get_text(in.getHost()),    in.getPid(),
          get_text(in.getBootId()),  get_text(in.getProgram()),
          get_text(in.getUser()),    get_text(in.getReason()),
          get_text(in.getVersion()), in.getStartedAtMs()};
}

base::Principal read_principal(wire::Principal::Reader in) {
  base::Principal principal;
  if (in.getName().size() != 0) principal.name = get_text(in.getName());
  for (const auto group : in.getGroups()) principal.groups.push_back(get_text(group));
  principal.certificate = get_text(in.getCertificate());
  principal.local_admin = in.getLocalAdmin();
  principal.expired = in.getExpired();
  return principal;
}

std::vector<uint32_t> read_permit_numbers(capnp::List<uint32_t>::Reader in) {
  std::vector<uint32_t> numbers;
  take_at_most(base::kMaxNumberedPermits, in, [&](uint32_t number) { numbers.push_back(number); });
  return numbers;
}

base::QuotaLimits read_limits(wire::Limits::Reader in) {
  return {in.getLeases(), in.getLocks(), in.getWaiters(), in.getBytes()};
}

}  // namespace codec

std::string encode_answer(const Answer& answer) {
  // M1: the size of the struct is part of the bytes, and older releases digest them too. So only an
  // answer with permit numbers has the second pointer, and no size follows the schema.
  const auto* granted = std::get_if<Granted>(&answer);
  const uint16_t pointers = granted != nullptr && !granted->permit_numbers.empty() ? 2 : 1;
  static_assert(capnp::sizeInWords<wire::Answer>() == 3 + 2, "a new field needs room here");
  capnp::MallocMessageBuilder message(codec::scratch());
  auto root = message.getRoot<capnp::AnyPointer>().initAsAnyStruct(3, pointers);
  codec::fill_answer(answer, root.as<wire::Answer>());
  return codec::to_bytes(message);
}

std::optional<Answer> decode_answer(std::string_view bytes) {
  Answer answer;
  const auto wrong = codec::read_message(bytes, [&](auto& message) {
    answer = codec::read_answer(message.template getRoot<wire::Answer>());
  });
  const auto* error = std::get_if<base::Error>(&answer);
  if (wrong || (error != nullptr && error->code > base::ErrorCode::kUnknownClient))
    return std::nullopt;
  return answer;
}

size_t answer_bytes(const Answer& answer) {
  const auto* done = std::get_if<TxnDone>(&answer);
  if (done == nullptr) return 0;
  size_t size = 0;
  for (const OpResult& result : done->results) {
    size += sizeof(OpResult) + result.row.key.size() + result.row.value.size();
  }
  return size;
}

}  // namespace holdfast::locks
