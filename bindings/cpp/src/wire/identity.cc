#include "bindings/cpp/src/wire/identity.h"

#include "rpc/results/from_wire.h"

namespace holdfast::client {

Response identity_of(wire::Cell::WhoamiResults::Reader from) {
  return rpc::identity_info(from);
}

}  // namespace holdfast::client
