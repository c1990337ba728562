// The one codec between plain structs and the messages of base/command.capnp. The log and the RPC
// both use it.
//
// Readers throw kj::Exception if a message is damaged, and NotOfThisVersion if it holds something
// that this version doesn't know. They never take the unknown for something that they do know.
#pragma once

#include <capnp/message.h>
#include <capnp/serialize.h>

#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "lockcore/base/command.capnp.h"
#include "lockcore/locks/command.h"

namespace holdfast::locks::codec {

// -- writing --------------------------------------------------------------------------------------

// Memory for a message's first segment, one a thread: Cap'n Proto wants it zeroed, and zeroes what
// it used when it is done, so that a small message costs neither an allocation nor a large memset.
constexpr size_t kScratchWords = 8192;
kj::ArrayPtr<capnp::word> scratch();

std::string to_bytes(capnp::MessageBuilder& message);

inline capnp::Text::Reader text(const std::string& s) {
  return {s.c_str(), s.size()};
}
inline capnp::Data::Reader data(const std::string& s) {
  return {reinterpret_cast<const kj::byte*>(s.data()), s.size()};
}

// -- reading --------------------------------------------------------------------------------------

// Thrown by readers and caught by read_message(): the bytes are sound, but not of this version.
struct NotOfThisVersion {
  std::string why;
};

// The message in `bytes`, put where it is aligned. Throws kj::Exception, or NotOfThisVersion.
class Message {
 public:
  explicit Message(std::string_view bytes);
  template <class Root>
  typename Root::Reader getRoot() {
    return reader_->getRoot<Root>();
  }

 private:
  kj::Array<capnp::word> aligned_;
  std::optional<capnp::FlatArrayMessageReader> reader_;
};

// Calls read(message) on the message in `bytes`. Returns what is wrong with it, if anything.
template <class Read>
std::optional<std::string> read_message(std::string_view bytes, Read read) {
  try {
    Message message(bytes);
    read(message);
    return std::nullopt;
  } catch (const NotOfThisVersion& other) {
    return other.why;
  } catch (const kj::Exception& e) {
    return std::string(e.getDescription().cStr());
  }
}

inline std::string get_text(capnp::Text::Reader reader) {
  return {reader.cStr(), reader.size()};
}
inline std::string get_data(capnp::Data::Reader reader) {
  return {reinterpret_cast<const char*>(reader.begin()), reader.size()};
}

// It takes no more numbers than a hold can have, whatever length the list claims.
std::vector<uint32_t> read_permit_numbers(capnp::List<uint32_t>::Reader in);
inline kj::ArrayPtr<const uint32_t> numbers(const std::vector<uint32_t>& list) {
  return {list.data(), list.size()};
}

// -- commands (command_codec.cc) ------------------------------------------------------------------

// A client's lists are measured before they are read, so that it can't make a node allocate much.
enum class From : uint8_t { kLog, kClient };
struct TooMany {
  base::Error error;
};

void fill_command(const Command& command, wire::Command::Builder out);
// The principal is read from the log only: a client doesn't say who it is.
Command read_command(wire::Command::Reader in, From from);

// The parts of a command, for the RPC methods that take them one by one.
void fill(const OpId& op, wire::OpId::Builder out);
void fill(const OpenLease& body, wire::OpenLease::Builder out);
void fill(const AdoptLease& body, wire::AdoptLease::Builder out);
void fill(const Acquire& body, wire::Acquire::Builder out);
void fill(const Release& body, wire::Release::Builder out);
void fill(const Convert& body, wire::Convert::Builder out);
void fill(const SetHoldValue& body, wire::SetHoldValue::Builder out);
void fill(const ForceRelease& body, wire::ForceRelease::Builder out);
void fill(const Txn& body, wire::Txn::Builder out);
void fill(const SetPolicy& body, wire::SetPolicy::Builder out);
OpId read(wire::OpId::Reader in, From from = From::kClient);
OpenLease read(wire::OpenLease::Reader in);
AdoptLease read(wire::AdoptLease::Reader in);
Acquire read(wire::Acquire::Reader in, From from = From::kClient);
Release read(wire::Release::Reader in);
Convert read(wire::Convert::Reader in);
SetHoldValue read(wire::SetHoldValue::Reader in);
ForceRelease read(wire::ForceRelease::Reader in);
Txn read(wire::Txn::Reader in, From from = From::kClient);
SetPolicy read(wire::SetPolicy::Reader in);

// -- answers, and the values that commands and answers share (answer_codec.cc) --------------------

void fill_answer(const Answer& answer, wire::Answer::Builder out);
void fill_error(const base::Error& error, wire::Error::Builder out);
void fill_key(const base::KeyRow& row, wire::KeyValue::Builder out);
void fill_owner(const base::Owner& owner, wire::Owner::Builder out);
void fill_principal(const base::Principal& principal, wire::Principal::Builder out);
void fill_ballot(const base::Ballot& ballot, wire::Ballot::Builder out);
void fill_limits(const base::QuotaLimits& limits, wire::Limits::Builder out);
Answer read_answer(wire::Answer::Reader in);
base::Error read_error(wire::Error::Reader in);
base::KeyRow read_key(wire::KeyValue::Reader in);
base::Owner read_owner(wire::Owner::Reader in);  // without Owner::proven
base::Principal read_principal(wire::Principal::Reader in);
base::QuotaLimits read_limits(wire::Limits::Reader in);

}  // namespace holdfast::locks::codec
