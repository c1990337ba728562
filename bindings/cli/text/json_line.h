// A struct of output.capnp as one line of JSON.
#pragma once

#include <capnp/compat/json.h>
#include <capnp/message.h>

#include <string>
#include <vector>

namespace holdfast::cli {

template <class Builder>
std::string json_line(Builder root) {
  const kj::String out = capnp::JsonCodec().encode(root.asReader());
  return out.cStr();
}

// The list has as many places as there are texts.
inline void fill_texts(capnp::List<capnp::Text>::Builder list,
                       const std::vector<std::string>& texts) {
  for (unsigned i = 0; i < list.size(); ++i) list.set(i, texts[i].c_str());
}

}  // namespace holdfast::cli
