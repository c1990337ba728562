#include "bindings/cpp/src/wire/identity.h"

#include "rpc/infos/infos.h"

namespace holdfast::client {

Response identity_of(wire::Cell::WhoamiResults::Reader from) {
  return rpc::identity_info(from);
}

}  // namespace holdfast::client
