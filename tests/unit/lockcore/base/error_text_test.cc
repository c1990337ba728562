// Stored errors as users see them.
#include "lockcore/base/error_text.h"

#include <doctest/doctest.h>

namespace holdfast::base {

TEST_CASE("error text: an expired certificate is reworded for display only") {
  // Why: the stored text enters the digest that nodes of different releases compare.
  Error error{ErrorCode::kUnauthenticated, stored_expiry_refusal("w"), {{"who", "w"}}};
  CHECK(error.message ==
        "the certificate of w has expired: it can still renew and release; make a new one with "
        "`lockctl cert client`");
  CHECK(error_text(error) != error.message);

  error.message = "its CA has expired";
  CHECK(error_text(error) == error.message);
}

}  // namespace holdfast::base
