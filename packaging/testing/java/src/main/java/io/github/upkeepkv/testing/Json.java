package io.github.upkeepkv.testing;

import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;

/** Reads the answers of upkeep, which are valid JSON without white space. The JDK has no parser, and a library might conflict with the user's. */
final class Json {
  private final String text;
  private int at;

  private Json(String text) {
    this.text = text;
  }

  /** Parses an object. Its values are maps, lists and strings; numbers and booleans become strings, too. */
  static Map<?, ?> parse(String text) {
    return (Map<?, ?>) new Json(text).value();
  }

  private Object value() {
    if (skip('{')) {
      Map<Object, Object> object = new LinkedHashMap<>();
      while (!skip('}')) {
        Object key = value();
        skip(':');
        object.put(key, value());
        skip(',');
      }
      return object;
    }
    if (skip('[')) {
      List<Object> list = new ArrayList<>();
      while (!skip(']')) {
        list.add(value());
        skip(',');
      }
      return list;
    }
    var out = new StringBuilder();
    if (skip('"')) {
      while (!skip('"')) {
        out.append(skip('\\') ? escaped() : text.charAt(at++));
      }
    } else {
      do {
        out.append(text.charAt(at++));
      } while (",]}".indexOf(text.charAt(at)) < 0);
    }
    return out.toString();
  }

  private char escaped() {
    if (skip('u')) {
      at += 4;
      return (char) Integer.parseInt(text, at - 4, at, 16);
    }
    char letter = text.charAt(at++);
    int control = "bfnrt".indexOf(letter);
    return control < 0 ? letter : "\b\f\n\r\t".charAt(control);
  }

  private boolean skip(char expected) {
    boolean found = text.charAt(at) == expected;
    if (found) {
      at++;
    }
    return found;
  }
}
