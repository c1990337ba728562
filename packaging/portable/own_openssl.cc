// Linked into the programs and the library that bring their own OpenSSL.
//
// A system's openssl.cnf is written for that system's OpenSSL. It may name settings that this one
// doesn't know, or providers that it can't load. So this one reads no configuration.
#include <openssl/crypto.h>

namespace {

// Before all global objects. The first call also decides on the exit handler, which nobody wants.
[[gnu::constructor(101)]] void ignore_openssl_configuration() {
  OPENSSL_init_crypto(OPENSSL_INIT_NO_LOAD_CONFIG | OPENSSL_INIT_NO_ATEXIT, nullptr);
}

}  // namespace
