// This file is not in src/main/java, where javac would find it through a program's -sourcepath or
// -cp, and would then compile that program as a part of this module.

/** Distributed locks with fencing tokens. The module is open, so that tests can mock its types. */
open module holdfast {
  // Before Java 22, TLS with elliptic curves needs this provider, which jlink would otherwise omit.
  requires jdk.crypto.ec;

  exports holdfast;
}
