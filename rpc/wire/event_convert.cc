#include "rpc/wire/event_convert.h"

#include "rpc/wire/convert.h"
#include "rpc/wire/wire_text.h"

namespace holdfast::rpc {
namespace {

static_assert(static_cast<uint16_t>(wire::EventType::POLICY) ==
              static_cast<uint16_t>(base::kLastEventType));

using detail::bytes;
using detail::text;

}  // namespace

void fill_event(const base::EventRow& event, wire::Event::Builder to) {
  to.setRevision(event.revision.value);
  to.setType(static_cast<wire::EventType>(event.type));
  if (!event.name.empty()) to.setName(text(event.name));
  to.setToken(event.token.value);
  to.setLease(event.lease.value);
  if (event.owner) fill_owner(*event.owner, to.initOwner());
  to.setCause(event.cause);
  to.setAtMs(event.at_wall_ms);
  to.setMode(wire_mode(event.mode));
  to.setPermits(event.permits);
  to.setWaitedMs(event.waited_ms);
  to.setHeldMs(event.held_ms);
  if (!event.note.empty()) to.setNote(text(event.note));
  if (!event.value.empty()) to.setValue(bytes(event.value));
  if (!event.permit_numbers.empty())
    to.setPermitNumbers(locks::codec::numbers(event.permit_numbers));
}

size_t wire_bytes(const base::EventRow& event) {
  constexpr size_t kStruct = 176;  // its cause and paddings included
  return kStruct + event.name.size() + event.note.size() + event.value.size() +
         event.permit_numbers.size() * sizeof(uint32_t) + wire_bytes(event.owner);
}

}  // namespace holdfast::rpc
