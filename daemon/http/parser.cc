#include "daemon/http/parser.h"

// Beast 1.74 asserts that all five bytes of the final chunk have arrived. With assertions on, an
// empty chunked body that is split across two reads would abort the process.
#define BOOST_DISABLE_ASSERTS
#include <boost/beast/http/basic_parser.hpp>
#include <utility>

namespace holdfast::daemon::http {

namespace beast = boost::beast;

// Beast checks the syntax and the framing, and passes each part of the request to a callback.
class Parser::Beast final : public beast::http::basic_parser<true> {
 public:
  explicit Beast(size_t max_body_bytes) : max_body_bytes_(max_body_bytes) {
    header_limit(kMaxHeadBytes);
    body_limit(UINT64_MAX);  // this class checks the size itself, for plain and chunked bodies
  }

  Step feed(std::string_view& input) {
    if (!has_head && !feed_head(input)) return fault ? Step::kFault : Step::kNeedsMore;
    while (!fault && !is_done() && feed_body(input)) {
    }
    return fault ? Step::kFault : is_done() ? Step::kComplete : Step::kNeedsMore;
  }

  Request request;
  std::optional<Fault> fault;
  bool has_head = false;

 private:
  using Text = beast::string_view;
  using Field = beast::http::field;
  using Kind = Fault::Kind;

  // Passes the head to Beast in one piece, because Beast applies its size limit to each piece.
  bool feed_head(std::string_view& input) {
    while (input.starts_with("\r\n")) {
      input.remove_prefix(2);
      searched_ = 0;
    }
    const std::string_view window = input.substr(0, kMaxHeadBytes);
    const size_t size = head_size(window);
    if (size == 0) {
      if (window.size() < kMaxHeadBytes) return false;
      return fail(window.find('\n') == window.npos ? Kind::kLineTooLong : Kind::kHeadTooLarge,
                  "the request's line and headers have more than " + std::to_string(kMaxHeadBytes) +
                      " bytes");
    }
    beast::error_code error;
    input.remove_prefix(put(boost::asio::const_buffer(input.data(), size), error));
    if (error) return fail(error);
    has_head = true;
    check_head();
    return !fault;
  }

  // Returns the head's size, or 0 if it is incomplete. A bare LF ends it too, and fails to parse.
  size_t head_size(std::string_view window) {
    for (size_t end = window.find('\n', searched_); end != window.npos;
         end = window.find('\n', end + 1)) {
      if (end == 0 || window[end - 1] != '\r' || window.substr(0, end).ends_with("\n\r")) {
        return end + 1;
      }
    }
    searched_ = window.size();
    return 0;
  }

  void check_head() {
    request.keeps_alive = keep_alive() && is_http11_;
    const bool is_websocket = upgrade() && names_websocket_ && has_websocket_version_;
    if (!is_websocket || request.method != "GET") request.websocket_key.clear();
    if (is_http11_ && !request.host) fail(Kind::kMalformed, "the header Host is missing");
    if (content_length().value_or(0) > max_body_bytes_) fail_body_size();
  }

  bool feed_body(std::string_view& input) {
    if (input.empty()) return false;
    // Limiting the input size bounds a chunk's size line, and the trailer after the last chunk.
    const size_t size = chunked() ? std::min(input.size(), kMaxHeadBytes) : input.size();
    beast::error_code error;
    const size_t taken = put(boost::asio::const_buffer(input.data(), size), error);
    input.remove_prefix(taken);
    if (error && error != beast::http::error::need_more) return fail(error);
    if (taken == 0 && size == kMaxHeadBytes) {
      return fail(Kind::kHeadTooLarge, "a chunk's size line, or the trailer, is too long");
    }
    return taken != 0;
  }

  bool fail(Kind kind, std::string why) {
    if (!fault) fault = Fault{kind, std::move(why)};
    return false;
  }
  bool fail(const beast::error_code& error) {
    using Code = beast::http::error;
    const Kind kind = error == Code::bad_method    ? Kind::kNotHttp
                      : error == Code::bad_version ? Kind::kVersion
                                                   : Kind::kMalformed;
    return fail(kind, "malformed HTTP/1.1 request: " +
                          (error == Code::need_more ? "bad line ending" : error.message()));
  }
  void fail_body_size() {
    fail(Kind::kBodyTooLarge,
         "the body has more than " + std::to_string(max_body_bytes_) + " bytes");
  }

  // -- Beast's callbacks --------------------------------------------------------------------------

  void on_request_impl(beast::http::verb, Text method, Text whole_target, int version,
                       beast::error_code&) override {
    is_http11_ = version == 11;
    request.method = std::string(method);
    std::string_view target(whole_target.data(), whole_target.size());
    // The target may be an absolute URL, as sent to a proxy. Its host overrides the Host header.
    if (target.starts_with("http://") || target.starts_with("https://")) {
      target.remove_prefix(target.find("//") + 2);
      request.host = target.substr(0, target.find_first_of("/?"));
      target.remove_prefix(request.host->size());
    }
    const size_t mark = target.find('?');
    request.path = target.substr(0, mark);
    if (mark != target.npos) request.query = target.substr(mark + 1);
  }

  void on_field_impl(Field field, Text name, Text value, beast::error_code&) override {
    if (has_head) return;  // ignore trailer fields
    switch (field) {
      case Field::host:
        if (std::exchange(has_host_field_, true)) fail(Kind::kMalformed, "Host is given twice");
        if (!request.host) request.host = std::string(value);
        break;
      case Field::content_type: request.content_type = std::string(value); break;
      case Field::user_agent: request.user_agent = std::string(value); break;
      case Field::origin: request.has_origin = true; break;
      case Field::upgrade: names_websocket_ = beast::iequals(value, "websocket"); break;
      case Field::sec_websocket_version: has_websocket_version_ = value == "13"; break;
      case Field::sec_websocket_key: request.websocket_key = std::string(value); break;
      case Field::expect:
        request.expects_continue = is_http11_ && beast::iequals(value, "100-continue");
        break;
      case Field::transfer_encoding:
        // With an unknown coding, Beast would parse the body as the next request.
        if (is_http11_ && beast::iequals(value, "chunked")) break;
        fail(Kind::kMalformed,
             "the only supported Transfer-Encoding is chunked, and it requires HTTP/1.1");
        break;
      default:
        if (beast::iequals(name, "Holdfast-Timeout-Ms")) request.timeout_ms = std::string(value);
    }
  }

  void on_chunk_header_impl(uint64_t size, Text, beast::error_code&) override {
    if (size > max_body_bytes_ - request.body.size()) fail_body_size();
  }
  size_t on_body_impl(Text part, beast::error_code&) override {
    request.body.append(part.data(), part.size());
    return part.size();
  }
  size_t on_chunk_body_impl(uint64_t, Text part, beast::error_code& error) override {
    return on_body_impl(part, error);
  }

  void on_response_impl(int, Text, int, beast::error_code&) override {}
  // Only newer versions of Beast declare this callback, so it can't be marked `override`.
  void on_trailer_field_impl(Field, Text, Text, beast::error_code&) {}
  void on_header_impl(beast::error_code&) override {}
  void on_body_init_impl(const boost::optional<uint64_t>&, beast::error_code&) override {}
  void on_finish_impl(beast::error_code&) override {}

  const size_t max_body_bytes_;
  size_t searched_ = 0;  // input already searched for the end of the head
  bool is_http11_ = false;
  bool has_host_field_ = false;
  bool names_websocket_ = false;
  bool has_websocket_version_ = false;
};

Parser::Parser(size_t max_body_bytes)
    : max_body_bytes_(max_body_bytes), beast_(std::make_unique<Beast>(max_body_bytes)) {}

Parser::~Parser() = default;

Parser::Step Parser::feed(std::string_view& input) {
  return beast_->feed(input);
}

Request Parser::take() {
  return std::move(std::exchange(beast_, std::make_unique<Beast>(max_body_bytes_))->request);
}

bool Parser::has_head() const {
  return beast_->has_head;
}

const Request& Parser::request() const {
  return beast_->request;
}

const Fault& Parser::fault() const {
  return beast_->fault.value();
}

}  // namespace holdfast::daemon::http
