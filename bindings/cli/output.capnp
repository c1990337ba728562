@0xc1a7e05f9b3d4826;
# What `lockctl -o json` prints, one object a line, by capnp-json: 64-bit integers become strings,
# smaller ones and floats numbers (lockctl(1)). Never sent or stored: fields may move freely.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("holdfast::cli::json");

struct Whoami {
  name @0 :Text;
  groups @1 :List(Text);
  via @2 :Text;          # tls, unix, none
  certificate @3 :Text;  # its fingerprint; empty without one
  expiresAt @4 :UInt64;  # unix ms; 0 without a certificate
  expired @5 :Bool;
  localAdmin @6 :Bool;
}

struct Certificate {
  file @0 :Text;
  keyFile @1 :Text;      # only of one that was just made
  kind @2 :Text;         # ca, node, client
  name @3 :Text;
  groups @4 :List(Text);
  hosts @5 :List(Text);
  issuer @6 :Text;
  fingerprint @7 :Text;
  validFrom @8 :UInt64;  # unix ms
  expiresAt @9 :UInt64;
  fault @10 :Text;       # why a cell doesn't take its name; empty: it does
}

struct Rule {
  who @0 :Text;
  prefix @1 :Text;
  right @2 :Text;
  by @3 :Text;
  since @4 :UInt64;
}

struct Verdict {
  who @0 :Text;
  name @1 :Text;
  right @2 :Text;
  rule @3 :Text;         # as `acl set` takes it; empty: none applies
  enabled @4 :Bool;
}

struct Capacity {
  name @0 :Text;
  capacity @1 :UInt32;
  reason @2 :Text;
  by @3 :Text;
  since @4 :UInt64;
}
