package holdfast;

import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;

/** Reads and writes JSON as maps, lists, strings, doubles and booleans. The JDK has no API. */
final class Json {
  private static final int MAX_DEPTH = 32;

  private final String text;
  private int at;

  /** A value that is already JSON, which write() copies. */
  record Encoded(String text) {}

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
    var out = new StringBuilder(128);
    append(out, value);
    return out.toString();
  }

  private static void append(StringBuilder out, Object value) {
    String comma = "";
    if (value instanceof String string) {
      appendString(out, string);
    } else if (value instanceof Encoded encoded) {
      out.append(encoded.text());
    } else if (value instanceof Map<?, ?> object) {
      out.append('{');
      for (var field : object.entrySet()) {
        append(out.append(comma), field.getKey());
        append(out.append(':'), field.getValue());
        comma = ",";
      }
      out.append('}');
    } else if (value instanceof List<?> list) {
      out.append('[');
      for (Object item : list) {
        append(out.append(comma), item);
        comma = ",";
      }
      out.append(']');
    } else {
      out.append(value);
    }
  }

  private static void appendString(StringBuilder out, String string) {
    out.append('"');
    int copied = 0;
    for (int i = 0; i < string.length(); ) {
      int c = string.codePointAt(i);
      if (c == '"' || c == '\\') {
        out.append(string, copied, i).append('\\');
        copied = i;
      } else if (Character.isISOControl(c)
          || c >= Character.MIN_SURROGATE && c <= Character.MAX_SURROGATE) {
        out.append(string, copied, i).append(String.format("\\u%04x", c));
        copied = i + 1;
      }
      i += Character.charCount(c);
    }
    out.append(string, copied, string.length()).append('"');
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
    String upToQuote = text.substring(at, text.indexOf('"', at));
    if (upToQuote.indexOf('\\') < 0) {
      at += upToQuote.length() + 1;
      return upToQuote;
    }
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
