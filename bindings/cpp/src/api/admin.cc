// Cell: what an operator asks: who leads, who belongs to the cell.
#include <holdfast/holdfast.h>

#include "bindings/cpp/src/api/reading.h"

namespace holdfast {

// These requests may be repeated as they are: like reads, they are sent to whoever leads.
using client::MemberRequest;
using detail::read_now;

uint64_t Cell::transfer_leader(uint64_t to) {
  return read_now<client::Transferred>(*state_, client::TransferRequest{to}).leader;
}

Membership Cell::add_member(uint64_t id, std::string_view address) {
  return read_now<Membership>(*state_,
                              MemberRequest{MemberRequest::Kind::add, id, std::string(address)});
}
Membership Cell::promote_member(uint64_t id) {
  return read_now<Membership>(*state_, MemberRequest{MemberRequest::Kind::promote, id, {}});
}
Membership Cell::remove_member(uint64_t id) {
  return read_now<Membership>(*state_, MemberRequest{MemberRequest::Kind::remove, id, {}});
}
Membership Cell::update_member(uint64_t id, std::string_view address) {
  return read_now<Membership>(*state_,
                              MemberRequest{MemberRequest::Kind::update, id, std::string(address)});
}
Membership Cell::raise_level() {
  return read_now<Membership>(*state_, MemberRequest{MemberRequest::Kind::raise_level, 0, {}});
}

}  // namespace holdfast
