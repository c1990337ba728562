#include "rpc/tls/certificate_issue.h"

#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <cstring>

#include <fmt/format.h>

#include "rpc/tls/certificate.h"

namespace holdfast::rpc {
namespace {

// A11: backdating lets a machine whose clock is a day behind accept a new certificate at once.
constexpr int kBackdatedDays = 2;
constexpr int kSerialBits = 127;

void must(bool has_worked) {
  if (has_worked) return;
  throw TlsFileError("can't create a certificate: " + take_openssl_error());
}

void add_field(X509_NAME* name, int kind, const std::string& text) {
  must(X509_NAME_add_entry_by_NID(name, kind, MBSTRING_UTF8,
                                  reinterpret_cast<const unsigned char*>(text.c_str()), -1, -1,
                                  0) == 1);
}

void add_extension(X509* certificate, X509* signer, int kind, const std::string& value) {
  X509V3_CTX context{};
  X509V3_set_ctx(&context, signer, certificate, nullptr, nullptr, 0);
  const Owned<X509_EXTENSION, X509_EXTENSION_free> extension(
      X509V3_EXT_conf_nid(nullptr, &context, kind, value.c_str()));
  must(extension && X509_add_ext(certificate, extension.get(), -1) == 1);
}

std::string alternative_names(const std::vector<std::string>& hosts) {
  std::string list;
  for (const std::string& host : hosts) {
    const Owned<ASN1_OCTET_STRING, ASN1_OCTET_STRING_free> number(a2i_IPADDRESS(host.c_str()));
    list += fmt::format("{}{}:{}", list.empty() ? "" : ",", number ? "IP" : "DNS", host);
  }
  return list;
}

void add_purpose(X509* certificate, X509* signer, const Subject& subject) {
  const auto add = [&](int kind, const std::string& value) {
    add_extension(certificate, signer, kind, value);
  };
  add(NID_subject_key_identifier, "hash");
  if (subject.kind == Subject::Kind::kCa) {
    add(NID_basic_constraints, "critical,CA:TRUE,pathlen:0");
    return add(NID_key_usage, "critical,keyCertSign,cRLSign");
  }
  add(NID_authority_key_identifier, "keyid,issuer");
  add(NID_basic_constraints, "critical,CA:FALSE");
  add(NID_key_usage, "critical,digitalSignature");
  if (subject.kind == Subject::Kind::kClient) return add(NID_ext_key_usage, "clientAuth");
  add(NID_ext_key_usage, "serverAuth,clientAuth");
  add(NID_subject_alt_name, alternative_names(subject.hosts));
}

template <class Write>
void replace_file(const std::string& path, mode_t mode, Write write) {
  std::string draft = path + ".XXXXXX";
  const int file = mkstemp(draft.data());
  const OwnedBio out(file >= 0 ? BIO_new_fd(file, BIO_CLOSE) : nullptr);
  if (out && write(out.get()) == 1 && fchmod(file, mode) == 0 && fsync(file) == 0 &&
      std::rename(draft.c_str(), path.c_str()) == 0) {
    return;
  }
  const std::string why = std::strerror(errno);
  if (file >= 0) unlink(draft.c_str());
  throw TlsFileError(fmt::format("can't write {}: {}", path, why));
}

}  // namespace

Issued issue(const Subject& subject, const Issued* ca) {
  Issued made{OwnedX509(X509_new()), OwnedKey(EVP_EC_gen("P-256"))};
  X509* certificate = made.certificate.get();
  const Owned<BIGNUM, BN_free> serial(BN_new());
  const Owned<X509_NAME, X509_NAME_free> name(X509_NAME_new());
  must(certificate != nullptr && made.key && serial && name);
  const Issued& signer = ca != nullptr ? *ca : made;
  for (const std::string& group : subject.groups) {
    add_field(name.get(), NID_organizationName, group);
  }
  add_field(name.get(), NID_commonName, subject.name);
  must(X509_set_version(certificate, X509_VERSION_3) == 1 &&
       X509_set_subject_name(certificate, name.get()) == 1 &&
       BN_rand(serial.get(), kSerialBits, BN_RAND_TOP_ONE, BN_RAND_BOTTOM_ANY) == 1 &&
       BN_to_ASN1_INTEGER(serial.get(), X509_get_serialNumber(certificate)) != nullptr &&
       X509_time_adj_ex(X509_getm_notBefore(certificate), -kBackdatedDays, 0, nullptr) != nullptr &&
       X509_time_adj_ex(X509_getm_notAfter(certificate), static_cast<int>(subject.days), 0,
                        nullptr) != nullptr &&
       X509_set_issuer_name(certificate, X509_get_subject_name(signer.certificate.get())) == 1 &&
       X509_set_pubkey(certificate, made.key.get()) == 1);
  add_purpose(certificate, signer.certificate.get(), subject);
  // With a null digest, OpenSSL chooses one that suits the CA's key.
  must(X509_sign(certificate, signer.key.get(), nullptr) > 0);
  return made;
}

void save(const Issued& issued, const std::string& stem) {
  replace_file(stem + ".key", 0600, [&](BIO* out) {
    return PEM_write_bio_PrivateKey(out, issued.key.get(), nullptr, nullptr, 0, nullptr, nullptr);
  });
  save_certificate(*issued.certificate, stem + ".crt");
}

void save_certificate(X509& certificate, const std::string& path) {
  replace_file(path, 0644, [&](BIO* out) { return PEM_write_bio_X509(out, &certificate); });
}

}  // namespace holdfast::rpc
