package holdfast;

import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.stream.Collectors;

/** Reads and writes JSON as maps, lists, strings, doubles and booleans. The JDK has no API. */
final class Json {
  private static final int MAX_DEPTH = 32;

  private final String text;
  private int at;

  private Json(String text) {
    this.text = text;
  }

  /** Returns an empty map if the text is not a JSON object. */
  static Map<?, ?> readObject(String text) {
    try {
      return new Json(text).value(0) instanceof Map<?, ?> object ? object : Map.of();
    } catch (IllegalArgumentException | IndexOutOfBoundsException malformed) {
      return Map.of();
    }
  }

  static String write(Object value) {
    if (value instanceof Map<?, ?> object) {
      return object.entrySet().stream()
          .map(field -> write(field.getKey()) + ":" + write(field.getValue()))
          .collect(Collectors.joining(",", "{", "}"));
    }
    if (value instanceof List<?> list) {
      return list.stream().map(Json::write).collect(Collectors.joining(",", "[", "]"));
    }
    if (!(value instanceof String)) {
      return String.valueOf(value);
    }
    var out = new StringBuilder("\"");
    value.toString().codePoints().forEach(c -> {
      if (Character.isISOControl(c) || Character.getType(c) == Character.SURROGATE) {
        out.append(String.format("\\u%04x", c));
      } else {
        out.append(c == '"' || c == '\\' ? "\\" : "").appendCodePoint(c);
      }
    });
    return out.append('"').toString();
  }

  private Object value(int depth) {
    require(depth < MAX_DEPTH);
    if (skip('{')) {
      var object = new HashMap<String, Object>();
      while (!skip('}')) {
        require((object.isEmpty() || skip(',')) && skip('"'));
        String name = restOfString();
        require(skip(':'));
        object.put(name, value(depth + 1));
      }
      return object;
    }
    if (skip('[')) {
      var list = new ArrayList<Object>();
      while (!skip(']')) {
        require(list.isEmpty() || skip(','));
        list.add(value(depth + 1));
      }
      return list;
    }
    return skip('"') ? restOfString() : literal();
  }

  private Object literal() {
    int begin = at;
    while (",]} \t\r\n".indexOf(text.charAt(at)) < 0) {
      at++;
    }
    String word = text.substring(begin, at);
    if (word.equals("true") || word.equals("false")) {
      return Boolean.valueOf(word);
    }
    return word.equals("null") ? null : Double.valueOf(word);
  }

  private String restOfString() {
    var out = new StringBuilder();
    for (char c = text.charAt(at++); c != '"'; c = text.charAt(at++)) {
      if (c != '\\') {
        out.append(c);
      } else if (text.charAt(at++) == 'u') {
        out.append((char) Integer.parseInt(text, at, at + 4, 16));
        at += 4;
      } else {
        out.append("\"\\/\b\f\n\r\t".charAt("\"\\/bfnrt".indexOf(text.charAt(at - 1))));
      }
    }
    return out.toString();
  }

  private boolean skip(char wanted) {
    while (Character.isWhitespace(text.charAt(at))) {
      at++;
    }
    boolean found = text.charAt(at) == wanted;
    at += found ? 1 : 0;
    return found;
  }

  private static void require(boolean condition) {
    if (!condition) {
      throw new IllegalArgumentException("malformed JSON");
    }
  }
}
