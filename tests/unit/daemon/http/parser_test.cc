// HTTP's parser, with its input cut at every position.
#include <doctest/doctest.h>

#include "tests/unit/daemon/http/cut_requests.h"

namespace holdfast::daemon::http {
namespace {

const std::string kPostHead = "POST /p HTTP/1.1\r\nHost: h\r\n";
const std::string kChunkedHead = kPostHead + "Transfer-Encoding: chunked\r\n\r\n";

// The result, which must be the same for every cut, and byte by byte.
Parsed parse_at_every_cut(const std::string& bytes) {
  Parsed whole = parse_in_pieces(bytes, bytes.size(), 1);
  for (size_t cut = 1; cut < bytes.size(); ++cut) {
    // A long input has nothing new in its middle.
    if (cut > 400 && cut + 400 < bytes.size()) continue;
    CAPTURE(cut);
    REQUIRE(parse_in_pieces(bytes, cut, bytes.size()) == whole);
  }
  CHECK(parse_in_pieces(bytes, 1, 1) == whole);
  return whole;
}

}  // namespace

TEST_CASE("http parser: requests in a row are the same however they are cut") {
  const Parsed parsed = parse_at_every_cut(
      "GET /v1/lock?name=a%2Fb HTTP/1.1\r\nhOsT:  h:1 \r\nOrigin:\r\n\r\n" + kPostHead +
      "Content-Type: t\r\nUser-Agent: u\r\nExpect: 100-Continue\r\nContent-Length: 6\r\n\r\n" +
      "a\r\n\r\nb" + "\r\n" + kChunkedHead +
      "2;x=y\r\nab\r\nA\r\n0123456789\r\n0\r\nOrigin: o\r\n\r\n" + kChunkedHead + "0\r\n\r\n" +
      "GET http://other/x?y HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n" +
      "HEAD / HTTP/1.0\r\n\r\n");
  const std::vector<Request> expected = {
      {"GET", "/v1/lock", "name=a%2Fb", "h:1", "", "", true, false, true},
      {"POST", "/p", "", "h", "t", "u", false, true, true, "a\r\n\r\nb"},
      {"POST", "/p", "", "h", "", "", false, false, true, "ab0123456789"},
      {"POST", "/p", "", "h", "", "", false, false, true},
      {"GET", "/x", "y", "other"},
      {"HEAD", "/"}};
  CHECK(parsed == Parsed{expected, std::nullopt});
}

TEST_CASE("http parser: a request whose end is in doubt is refused however it is cut") {
  using Kind = Fault::Kind;
  const std::string long_text(kMaxHeadBytes, 'x');
  const std::pair<std::string, Kind> cases[] = {
      {kPostHead + "Content-Length: 1\r\nContent-Length: 2\r\n\r\nab", Kind::kMalformed},
      {kPostHead + "Content-Length: +1\r\n\r\na", Kind::kMalformed},
      {kPostHead + "Content-Length: 1x\r\n\r\na", Kind::kMalformed},
      {kPostHead + "Content-Length: 18446744073709551617\r\n\r\na", Kind::kMalformed},
      {kPostHead + "Content-Length : 1\r\n\r\na", Kind::kMalformed},
      {kPostHead + "Content-Length: 1\r\nTransfer-Encoding: chunked\r\n\r\n", Kind::kMalformed},
      {kPostHead + "Transfer-Encoding: chunked\r\nContent-Length: 1\r\n\r\n", Kind::kMalformed},
      {kPostHead + "Transfer-Encoding: gzip\r\n\r\n", Kind::kMalformed},
      {kPostHead + "Host: other\r\n\r\n", Kind::kMalformed},
      {kPostHead + "X: y\nZ: y\r\n\r\n", Kind::kMalformed},
      {"GET / HTTP/1.1\r\n\r\n", Kind::kMalformed},
      {kChunkedHead + "x\r\n\r\n", Kind::kMalformed},
      {kChunkedHead + "1\r\nab\r\n0\r\n\r\n", Kind::kMalformed},
      {kChunkedHead + "100001\r\n", Kind::kBodyTooLarge},
      {kChunkedHead + "1\r\na\r\n100000\r\n", Kind::kBodyTooLarge},
      {kChunkedHead + "1;" + long_text + "\r\na\r\n0\r\n\r\n", Kind::kHeadTooLarge},
      {kChunkedHead + "0\r\nX: " + long_text + "\r\n\r\n", Kind::kHeadTooLarge},
      {kPostHead + "Content-Length: 1048577\r\n\r\n", Kind::kBodyTooLarge},
      {kPostHead + "X: " + long_text + "\r\n\r\n", Kind::kHeadTooLarge},
      {"GET /" + long_text + " HTTP/1.1\r\n\r\n", Kind::kLineTooLong},
      {"GET / HTTP/2.0\r\n\r\n", Kind::kVersion},
      {"GET\r\n\r\n", Kind::kNotHttp}};
  for (const auto& each : cases) {
    INFO(each.first.substr(0, 120));
    CHECK(parse_at_every_cut(each.first) == Parsed{{}, each.second});
  }
}

}  // namespace holdfast::daemon::http
