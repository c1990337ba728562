#include "bindings/cpp/src/wire/endpoints.h"

#include <strings.h>

#include <fmt/format.h>

#include "rpc/address.h"

namespace holdfast::client {
namespace {

constexpr std::string_view kSpace = " \t\r\n";
constexpr std::string_view kCellIdAdvice =
    "write cell:ID with the 16 hex digits that lockctl status prints, or cell:7420 for a host "
    "named cell";

bool is_digits(std::string_view text) {
  return !text.empty() && text.find_first_not_of("0123456789") == text.npos;
}

bool remove_scheme(std::string_view& text, std::string_view scheme) {
  if (text.size() < scheme.size() || strncasecmp(text.data(), scheme.data(), scheme.size()) != 0) {
    return false;
  }
  text.remove_prefix(scheme.size());
  return true;
}

// Whether the word is what remains of "cell ID" or "cell=ID" if the ID is invalid.
bool is_broken_pin(std::string_view word) {
  return remove_scheme(word, "cell") && (word.empty() || word.starts_with('='));
}

bool has_scheme_or_port(std::string_view word) {
  if (word.starts_with("unix:") || word.starts_with("cell:")) return true;
  if (word.contains("://")) return true;
  const size_t colon = word.rfind(':');
  return colon != word.npos && !word.contains('/') && is_digits(word.substr(colon + 1));
}

// Returns the ID if the text begins with "cell ID" or "cell=ID", as pasted from the web console.
std::optional<std::string_view> pasted_cell_id(std::string_view text) {
  if (!remove_scheme(text, "cell")) return std::nullopt;
  const size_t begin = text.find_first_not_of(std::string(kSpace) + "=");
  if (begin == 0 || begin == text.npos) return std::nullopt;
  const std::string_view id = text.substr(begin, text.find_first_of(kSpace, begin) - begin);
  return looks_like_cell_id(id) ? std::optional(id) : std::nullopt;
}

}  // namespace

bool looks_like_cell_id(std::string_view text) {
  return text.size() == 16 && text.find_first_not_of("0123456789abcdefABCDEF") == text.npos;
}

std::vector<std::string> split_endpoints(std::string_view list) {
  std::vector<std::string> endpoints;
  for (const std::string& item : rpc::split_list(list)) {
    for (size_t done = 0; done < item.size();) {
      const size_t begin = item.find_first_not_of(kSpace, done);
      if (const auto id = pasted_cell_id(std::string_view(item).substr(begin))) {
        endpoints.push_back(fmt::format("cell:{}", *id));
        done = item.find(*id, begin) + id->size();
        continue;
      }
      const size_t end = item.find_first_of(kSpace, begin);
      const std::string word = item.substr(begin, end - begin);
      if (done != 0 && endpoints.back().starts_with("unix:") && !has_scheme_or_port(word) &&
          !is_broken_pin(word)) {
        endpoints.back() += item.substr(done, end - done);
      } else {
        endpoints.push_back(word);
      }
      done = end;
    }
  }
  return endpoints;
}

std::optional<GivenEndpoint> parse_endpoint(std::string_view text, std::string& why) {
  const auto refuse = [&why, text](std::string_view reason) {
    why = fmt::format("endpoint '{}': {}", text, reason);
    return std::nullopt;
  };
  GivenEndpoint given;
  if (text.starts_with("unix:")) {
    if (!rpc::parse_address(text, why)) return refuse(why);
    given.address = text;
    return given;
  }
  if (text.starts_with("cell:") && !rpc::parse_address(text.substr(0, text.find('/')), why)) {
    const std::string id(text.substr(5));
    const bool is_port = is_digits(id) && id.starts_with("00000000000");
    if (!looks_like_cell_id(id) || is_port) return refuse(kCellIdAdvice);
    why.clear();
    given.cell = base::CellId{std::stoull(id, nullptr, 16)};
    return given;
  }
  // A valid "cell ID" or "cell=ID" never gets here, because split_endpoints() rewrites it.
  if (is_broken_pin(text)) return refuse(kCellIdAdvice);
  if (text.contains('@')) {
    why = "an endpoint must not contain a user or password: clients authenticate with certificates";
    return std::nullopt;
  }
  uint16_t default_port = 7420;
  if (remove_scheme(text, "http://")) {
    given.scheme = GivenEndpoint::Scheme::kHttp;
    default_port = 80;
  } else if (remove_scheme(text, "https://")) {
    given.scheme = GivenEndpoint::Scheme::kHttps;
    default_port = 443;
  } else if (text.contains("://")) {
    return refuse("write HOST:PORT, http://HOST:PORT, https://HOST:PORT or unix:PATH");
  }
  if (text.ends_with('/')) text.remove_suffix(1);
  // A proxy may route by path, so ignoring the path could lead to another cell.
  if (text.find_first_of("/?#") != text.npos) {
    return refuse("a URL path is not supported: write HOST:PORT, or unix:PATH for a socket");
  }
  const std::optional<rpc::Address> address = rpc::parse_address(text, why, default_port);
  if (!address) return refuse(why);
  if (address->port == 0) return refuse("the port must not be 0");
  if (is_digits(text)) return refuse("the host is missing: write HOST:PORT");
  if (address->host == "unix") return refuse("write unix:PATH");
  given.address = address->text();
  return given;
}

}  // namespace holdfast::client
