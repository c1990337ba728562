#include "rpc/tls/certificate.h"

#include <arpa/inet.h>
#include <openssl/core_names.h>
#include <openssl/ec.h>
#include <sys/stat.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <ctime>
#include <functional>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "rpc/limits.h"

namespace holdfast::rpc {
namespace {

// Returns the fields of one kind in UTF-8, keeping any NUL bytes. An undecodable field is empty.
std::vector<std::string> name_fields(const X509_NAME* name, int kind) {
  std::vector<std::string> fields;
  for (int at = -1; (at = X509_NAME_get_index_by_NID(name, kind, at)) >= 0;) {
    unsigned char* text = nullptr;
    const int size =
        ASN1_STRING_to_UTF8(&text, X509_NAME_ENTRY_get_data(X509_NAME_get_entry(name, at)));
    fields.emplace_back(text, text + std::max(size, 0));
    OPENSSL_free(text);
  }
  return fields;
}

std::vector<std::string> alternative_names_of(X509& certificate, int wanted) {
  const Owned<GENERAL_NAMES, GENERAL_NAMES_free> names(static_cast<GENERAL_NAMES*>(
      X509_get_ext_d2i(&certificate, NID_subject_alt_name, nullptr, nullptr)));
  std::vector<std::string> values;
  for (int i = 0; i < sk_GENERAL_NAME_num(names.get()); ++i) {
    int kind = 0;
    const auto* value = static_cast<const ASN1_STRING*>(
        GENERAL_NAME_get0_value(sk_GENERAL_NAME_value(names.get(), i), &kind));
    if (kind != wanted) continue;
    const unsigned char* bytes = ASN1_STRING_get0_data(value);
    values.emplace_back(bytes, bytes + ASN1_STRING_length(value));
  }
  return values;
}

// `name` begins with uri: or dns:.
std::string fault_of_alternative_name(std::string_view name) {
  if (name.ends_with(':') && name.find(':') == name.size() - 1) return "is empty";
  if (name.size() > base::kMaxWhoBytes) {
    return fmt::format("has more than {} bytes", base::kMaxWhoBytes);
  }
  const auto is_visible = [](unsigned char c) { return c > 0x20 && c < 0x7f; };
  return std::ranges::all_of(name, is_visible) ? "" : "contains a space, or is not printable ASCII";
}

struct ProvenName {
  std::string name, fault;
};

// A1: the identity is the CN, or else the first URI, or else the first DNS name.
ProvenName proven_name(X509& certificate) {
  const auto names = name_fields(X509_get_subject_name(&certificate), NID_commonName);
  if (names.size() == 1) {
    const std::string fault = fault_of_name(names[0]);
    return {names[0], fault.empty() ? "" : "its CN " + fault};
  }
  if (!names.empty())
    return {{}, fmt::format("it has {} CN fields, but must have exactly one", names.size())};
  for (const auto& [kind, prefix] : {std::pair{GEN_URI, "uri:"}, std::pair{GEN_DNS, "dns:"}}) {
    const auto values = alternative_names_of(certificate, kind);
    if (values.empty()) continue;
    const std::string name = prefix + values[0], fault = fault_of_alternative_name(name);
    return {name, fault.empty() ? "" : "it has no CN, and its alternative name " + fault};
  }
  return {{}, "it has 0 CN fields, and no URI or DNS name among its alternative names"};
}

std::string fault_of_groups(const std::vector<std::string>& groups) {
  if (groups.size() > kMaxCertificateGroups) {
    return fmt::format("it has {} O fields, but the limit is {}", groups.size(),
                       kMaxCertificateGroups);
  }
  for (const std::string& group : groups) {
    if (const std::string fault = fault_of_name(group); !fault.empty()) {
      return "one of its O fields " + fault;
    }
  }
  return {};
}

std::string fingerprint_of(X509& certificate) {
  std::array<unsigned char, 32> digest{};
  X509_digest(&certificate, EVP_sha256(), digest.data(), nullptr);
  std::string text = "cert:";
  for (const unsigned char byte : digest) text += fmt::format("{:02x}", byte);
  return text;
}

using Signature = std::vector<unsigned char>;

// If (r, s) is a valid ECDSA signature, so is (r, n - s). n is the order of the signer's curve.
std::vector<Signature> other_ecdsa_signatures(const Signature& signature, const EVP_PKEY& signer) {
  const unsigned char* next = signature.data();
  const Owned<ECDSA_SIG, ECDSA_SIG_free> pair(
      d2i_ECDSA_SIG(nullptr, &next, static_cast<long>(signature.size())));
  BIGNUM* found = nullptr;
  EVP_PKEY_get_bn_param(&signer, OSSL_PKEY_PARAM_EC_ORDER, &found);
  Owned<BIGNUM, BN_free> s(found);
  if (!pair || !s || BN_sub(s.get(), s.get(), ECDSA_SIG_get0_s(pair.get())) != 1) return {};
  ECDSA_SIG_set0(pair.get(), BN_dup(ECDSA_SIG_get0_r(pair.get())), s.release());
  Signature other(static_cast<size_t>(std::max(i2d_ECDSA_SIG(pair.get(), nullptr), 0)));
  unsigned char* to = other.data();
  i2d_ECDSA_SIG(pair.get(), &to);
  return {other};
}

// OpenSSL accepts an RSA-PSS signature with or without its leading zero bytes.
std::vector<Signature> other_pss_signatures(const Signature& signature, const EVP_PKEY& signer) {
  std::vector<Signature> others;
  Signature form(std::ranges::find_if(signature, std::identity()), signature.end());
  for (; std::ssize(form) <= EVP_PKEY_get_size(&signer); form.insert(form.begin(), 0)) {
    if (form != signature) others.push_back(form);
  }
  return others;
}

// Converts to unix ms. The result is at least 1, because 0 means "never expires" in a Proof.
int64_t unix_ms_of(const ASN1_TIME* time) {
  std::tm parts{};
  if (ASN1_TIME_to_tm(time, &parts) != 1) return 1;
  return std::max<int64_t>(int64_t{timegm(&parts)} * 1000, 1);
}

OwnedBio open_pem(const std::string& path, bool is_secret, std::string_view waiver = {}) {
  struct stat file {};
  if (stat(path.c_str(), &file) != 0) {
    const std::string why = std::strerror(errno);
    if (!looks_like_key_text(path)) throw TlsFileError(fmt::format("{}: {}", path, why));
    throw TlsFileError(
        "cacert, cert and key are names of files, but one looks like the text of a key or "
        "certificate, so it isn't shown: write the text to a file, and name that file");
  }
  if (!S_ISREG(file.st_mode) || file.st_size > kMaxPemFileBytes) {
    throw TlsFileError(
        fmt::format("{} is not a regular file of at most {} bytes", path, kMaxPemFileBytes));
  }
  if (is_secret && (file.st_mode & S_IROTH) != 0) {
    std::string why = fmt::format("everybody may read the key {0}: run `chmod o-r {0}`", path);
    if (!waiver.empty()) {
      why += fmt::format(", or allow it with {} if its mode can't be changed", waiver);
    }
    throw TlsFileError(why);
  }
  OwnedBio opened(BIO_new_file(path.c_str(), "re"));
  if (opened) return opened;
  const int error = errno;
  ERR_clear_error();
  throw TlsFileError(fmt::format("{}: {}", path, std::strerror(error)));
}

// Without this callback, OpenSSL would prompt for a passphrase on the terminal.
int no_passphrase(char*, int, int, void*) {
  return -1;
}

}  // namespace

std::string fault_of_name(std::string_view name) {
  if (name.empty()) return "is empty";
  if (name.size() > kMaxCertificateNameBytes) {
    return fmt::format("has more than {} bytes", kMaxCertificateNameBytes);
  }
  if (name == base::kAnybody) return "is *, which stands for everybody";
  if (name.starts_with('@')) return "begins with @, which marks a group in access rules";
  if (name.find(':') != name.npos)
    return "contains a colon, which is reserved for the prefixes unix:, cert:, uri: and dns:";
  unsigned char before = 0;
  for (const unsigned char byte : name) {
    const bool is_c1 = before == 0xc2 && byte < 0xa0;  // U+0080 to U+009F
    if (byte < 0x20 || byte == 0x7f || is_c1) return "contains a control character";
    before = byte;
  }
  return {};
}

std::string fault_of_node_name(std::string_view name) {
  const bool is_alternative = name.starts_with("uri:") || name.starts_with("dns:");
  return is_alternative ? fault_of_alternative_name(name) : fault_of_name(name);
}

Certificate read_certificate(X509& certificate) {
  const ProvenName proven = proven_name(certificate);
  const auto groups = name_fields(X509_get_subject_name(&certificate), NID_organizationName);
  Certificate read{.fault = proven.fault.empty() ? fault_of_groups(groups) : proven.fault,
                   .begins_ms = unix_ms_of(X509_get0_notBefore(&certificate)),
                   .expires_ms = unix_ms_of(X509_get0_notAfter(&certificate))};
  read.principal.certificate = fingerprint_of(certificate);
  if (!read.fault.empty()) return read;
  read.principal.name = proven.name;
  for (const std::string& group : groups) read.principal.groups.push_back("@" + group);
  return read;
}

std::vector<std::string> other_fingerprints(X509& certificate, X509& issuer) {
  const EVP_PKEY* signer = X509_get0_pubkey(&issuer);
  if (signer == nullptr) return {};
  const ASN1_BIT_STRING* bits = nullptr;
  X509_get0_signature(&bits, nullptr, &certificate);
  const unsigned char* bytes = ASN1_STRING_get0_data(bits);
  const Signature signature(bytes, bytes + ASN1_STRING_length(bits));
  std::vector<Signature> others;
  if (X509_get_signature_nid(&certificate) == NID_rsassaPss) {
    others = other_pss_signatures(signature, *signer);
  } else if (EVP_PKEY_is_a(signer, "EC") == 1 || EVP_PKEY_is_a(signer, "SM2") == 1) {
    others = other_ecdsa_signatures(signature, *signer);
  }
  // Modify the signature in place and then restore it, because copying a certificate costs more
  // than signing a handshake.
  auto* in_place = const_cast<ASN1_BIT_STRING*>(bits);
  std::vector<std::string> fingerprints;
  for (const Signature& other : others) {
    ASN1_STRING_set(in_place, other.data(), static_cast<int>(other.size()));
    fingerprints.push_back(fingerprint_of(certificate));
  }
  ASN1_STRING_set(in_place, signature.data(), static_cast<int>(signature.size()));
  return fingerprints;
}

std::vector<std::string> hosts_of(X509& certificate) {
  const Owned<GENERAL_NAMES, GENERAL_NAMES_free> names(static_cast<GENERAL_NAMES*>(
      X509_get_ext_d2i(&certificate, NID_subject_alt_name, nullptr, nullptr)));
  std::vector<std::string> hosts;
  for (int i = 0; i < sk_GENERAL_NAME_num(names.get()); ++i) {
    int kind = 0;
    const auto* value = static_cast<const ASN1_STRING*>(
        GENERAL_NAME_get0_value(sk_GENERAL_NAME_value(names.get(), i), &kind));
    if (kind != GEN_DNS && kind != GEN_IPADD) continue;
    const unsigned char* bytes = ASN1_STRING_get0_data(value);
    const int size = ASN1_STRING_length(value);
    std::array<char, INET6_ADDRSTRLEN> number{};
    if (kind == GEN_DNS) {
      std::string& host = hosts.emplace_back(bytes, bytes + size);
      std::ranges::replace_if(
          host, [](unsigned char c) { return c <= 0x20 || c >= 0x7f; }, '?');
    } else if (size == 4 || size == 16) {
      hosts.emplace_back(inet_ntop(size == 4 ? AF_INET : AF_INET6, bytes, number.data(),
                                   static_cast<socklen_t>(number.size())));
    }
  }
  return hosts;
}

bool covers_host(X509& certificate, const std::string& host) {
  const std::string number = host.substr(0, host.find('%'));  // without an IPv6 zone
  const int as_address = X509_check_ip_asc(&certificate, number.c_str(), 0);
  if (as_address >= 0) return as_address == 1;
  const size_t size = host.size() - (host.ends_with('.') ? 1 : 0);
  // The CN is a Holdfast identity, and must never be matched as a host name.
  return X509_check_host(&certificate, host.c_str(), size, X509_CHECK_FLAG_NEVER_CHECK_SUBJECT,
                         nullptr) == 1;
}

std::string wrong_host_text(X509& certificate, const std::string& host) {
  const std::vector<std::string> hosts = hosts_of(certificate);
  std::string text = fmt::format("is for [{}], not for {}", fmt::join(hosts, ", "), host);
  for (const std::string& pattern : hosts) {
    if (!pattern.starts_with("*.") || !host.ends_with(pattern.substr(1))) continue;
    const std::string fault = fault_of_wildcard(pattern);
    return fmt::format("{} ({})", text,
                       fault.empty() ? "a wildcard stands for one label of letters, digits and "
                                       "hyphens, without a dot"
                                     : fault);
  }
  return text;
}

std::string fault_of_wildcard(std::string_view pattern) {
  if (!pattern.starts_with("*.")) return {};
  if (std::ranges::count(pattern, '.') >= 2 && !pattern.ends_with('.') &&
      pattern.find('_') == pattern.npos) {
    return {};
  }
  return fmt::format(
      "the wildcard {} covers no host: TLS needs two or more labels after the *, without "
      "underscores or a final dot. Name each host, or use longer names",
      pattern);
}

std::string fault_of_key(EVP_PKEY& key) {
  std::string kind = EVP_PKEY_get0_type_name(&key);
  if (kind == "EC") {
    std::array<char, 64> curve{};
    EVP_PKEY_get_group_name(&key, curve.data(), curve.size(), nullptr);
    const std::string_view name = curve.data();
    if (name == "prime256v1" || name == "secp384r1" || name == "secp521r1") return {};
    const bool is_brainpool =
        name == "brainpoolP256r1" || name == "brainpoolP384r1" || name == "brainpoolP512r1";
    if (is_brainpool && OPENSSL_VERSION_PREREQ(3, 2)) return {};
    kind = name.empty() ? "EC without a named curve" : name;
  } else if (kind != "DSA" && kind != "SM2" && EVP_PKEY_can_sign(&key) == 1) {
    return {};
  }
  return fmt::format(
      "is a key of the type {}, with which TLS 1.3 can't sign: use P-256, P-384, Ed25519 or RSA",
      kind);
}

bool looks_like_key_text(std::string_view value) {
  // The third marker is "-----BEGIN" in base64, as it appears in a Kubernetes secret.
  for (const std::string_view sign : {"-----BEGIN", "PRIVATE KEY", "LS0tLS1CRUdJT", "\n"}) {
    if (value.find(sign) != value.npos) return true;
  }
  // Look for a full line of base64 that starts like a DER sequence, or like encoded PEM dashes.
  constexpr size_t kPemLineBytes = 64;
  constexpr std::string_view kBase64 =
      "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/= ";
  for (const std::string_view start : {"MI", "MH", "MC4C", "MEcC", "LS0t"}) {
    for (size_t at = value.find(start); at != value.npos; at = value.find(start, at + 1)) {
      const std::string_view line = value.substr(at, kPemLineBytes);
      if (line.size() == kPemLineBytes && line.find_first_not_of(kBase64) == line.npos) return true;
    }
  }
  return false;
}

std::string issuer_of(X509& certificate) {
  const auto names = name_fields(X509_get_issuer_name(&certificate), NID_commonName);
  return !names.empty() && fault_of_name(names[0]).empty() ? names[0]
                                                           : "a CA without a printable name";
}

int64_t expiry_notice_ms(int64_t begins_ms, int64_t ends_ms) {
  constexpr int64_t kLongestMs = int64_t{30} * 24 * 3600 * 1000;
  // Warn only in the last quarter, because renewal tools act when a third of the lifetime is left.
  return ends_ms - std::min(kLongestMs, (ends_ms - begins_ms) / 4);
}

std::string utc_text(int64_t unix_ms) {
  const std::time_t seconds = unix_ms / 1000;
  std::tm parts{};
  std::array<char, 32> text{};
  std::strftime(text.data(), text.size(), "%Y-%m-%d %H:%M UTC", gmtime_r(&seconds, &parts));
  return text.data();
}

std::vector<OwnedX509> read_certificates(const std::string& path) {
  const OwnedBio file = open_pem(path, false);
  std::vector<OwnedX509> all;
  ERR_clear_error();
  while (X509* next = PEM_read_bio_X509(file.get(), nullptr, no_passphrase, nullptr)) {
    all.emplace_back(next);
  }
  const bool is_whole = ERR_GET_REASON(ERR_peek_last_error()) == PEM_R_NO_START_LINE;
  const std::string reason = take_openssl_error();
  if (!is_whole) throw TlsFileError(fmt::format("{} has a damaged certificate: {}", path, reason));
  if (all.empty()) throw TlsFileError(fmt::format("{} has no certificate in PEM form", path));
  return all;
}

OwnedKey read_private_key(const std::string& path, bool may_be_readable, std::string_view waiver) {
  const OwnedBio file = open_pem(path, !may_be_readable, waiver);
  OwnedKey key(PEM_read_bio_PrivateKey(file.get(), nullptr, no_passphrase, nullptr));
  ERR_clear_error();
  if (key) return key;
  throw TlsFileError(fmt::format("{} has no private key in PEM form without a passphrase", path));
}

}  // namespace holdfast::rpc
