#include "rpc/tls/certificate.h"

#include <arpa/inet.h>
#include <sys/stat.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <ctime>
#include <optional>

#include <fmt/format.h>

#include "rpc/limits.h"

namespace holdfast::rpc {
namespace {

// In UTF-8, and with their NUL bytes. One that can't be decoded is empty.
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

std::string fault_of_subject(const std::vector<std::string>& names,
                             const std::vector<std::string>& groups) {
  if (names.size() != 1) return fmt::format("it has {} CN fields, and needs one", names.size());
  if (const std::string fault = fault_of_name(names[0]); !fault.empty()) return "its CN " + fault;
  if (groups.size() > kMaxCertificateGroups) {
    return fmt::format("it has {} O fields, and may have {}", groups.size(), kMaxCertificateGroups);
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

// Never 0, which means "never" in a proof.
int64_t unix_ms_of(const ASN1_TIME* time) {
  std::tm parts{};
  if (ASN1_TIME_to_tm(time, &parts) != 1) return 1;
  return std::max<int64_t>(int64_t{timegm(&parts)} * 1000, 1);
}

OwnedBio open_pem(const std::string& path, bool is_secret) {
  struct stat file {};
  if (stat(path.c_str(), &file) != 0) {
    throw TlsFileError(fmt::format("{}: {}", path, std::strerror(errno)));
  }
  if (!S_ISREG(file.st_mode) || file.st_size > kMaxPemFileBytes) {
    throw TlsFileError(
        fmt::format("{} is not a regular file of at most {} bytes", path, kMaxPemFileBytes));
  }
  if (is_secret && (file.st_mode & S_IROTH) != 0) {
    throw TlsFileError(fmt::format("everybody may read the key {0}: run `chmod o-r {0}`", path));
  }
  OwnedBio opened(BIO_new_file(path.c_str(), "re"));
  if (opened) return opened;
  const int error = errno;
  ERR_clear_error();
  throw TlsFileError(fmt::format("{}: {}", path, std::strerror(error)));
}

// OpenSSL would ask on the terminal.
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
  if (name.starts_with('@')) return "begins with @, which marks a group in rules";
  if (name.find(':') != name.npos) return "contains a colon, which only unix: and cert: have";
  unsigned char before = 0;
  for (const unsigned char byte : name) {
    const bool is_c1 = before == 0xc2 && byte < 0xa0;  // U+0080 to U+009F
    if (byte < 0x20 || byte == 0x7f || is_c1) return "contains a control character";
    before = byte;
  }
  return {};
}

Certificate read_certificate(X509& certificate) {
  const X509_NAME* subject = X509_get_subject_name(&certificate);
  const auto names = name_fields(subject, NID_commonName);
  const auto groups = name_fields(subject, NID_organizationName);
  Certificate read{.fault = fault_of_subject(names, groups),
                   .begins_ms = unix_ms_of(X509_get0_notBefore(&certificate)),
                   .expires_ms = unix_ms_of(X509_get0_notAfter(&certificate))};
  read.principal.certificate = fingerprint_of(certificate);
  if (!read.fault.empty()) return read;
  read.principal.name = names[0];
  for (const std::string& group : groups) read.principal.groups.push_back("@" + group);
  return read;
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
  // The CN is a name of ours, never a host.
  return X509_check_host(&certificate, host.c_str(), size, X509_CHECK_FLAG_NEVER_CHECK_SUBJECT,
                         nullptr) == 1;
}

std::string issuer_of(X509& certificate) {
  const auto names = name_fields(X509_get_issuer_name(&certificate), NID_commonName);
  return !names.empty() && fault_of_name(names[0]).empty() ? names[0] : "a CA without a plain name";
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

OwnedKey read_private_key(const std::string& path) {
  const OwnedBio file = open_pem(path, true);
  OwnedKey key(PEM_read_bio_PrivateKey(file.get(), nullptr, no_passphrase, nullptr));
  ERR_clear_error();
  if (key) return key;
  throw TlsFileError(fmt::format("{} has no private key in PEM form without a passphrase", path));
}

}  // namespace holdfast::rpc
