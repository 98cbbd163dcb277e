package kunci.client.internal;

import java.util.ArrayList;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.StringJoiner;

/** Reads and writes the JSON of a node, which spares programs a dependency. */
public final class Json {
  private static final int DEPTH_MAX = 32;

  private final String text;
  private int at;
  private int depth;

  private Json(String text) {
    this.text = text;
  }

  /**
   * Reads an object, or throws {@link IllegalStateException}. Whole numbers become {@code Long}.
   */
  public static Map<?, ?> readObject(String text) {
    Json json = new Json(text);
    try {
      json.expect("{");
      return json.object();
    } catch (IndexOutOfBoundsException | NumberFormatException e) {
      throw json.malformed();
    }
  }

  /** Writes an object of texts, numbers and booleans. */
  public static String write(Map<String, ?> object) {
    StringJoiner members = new StringJoiner(",", "{", "}");
    object.forEach(
        (name, value) ->
            members.add(
                quote(name) + ":" + (value instanceof String string ? quote(string) : value)));
    return members.toString();
  }

  private static String quote(String string) {
    StringBuilder quoted = new StringBuilder("\"");
    for (char c : string.toCharArray()) {
      if (c < ' ' || c == '"' || c == '\\') {
        quoted.append("\\u").append(HexFormat.of().toHexDigits(c));
      } else {
        quoted.append(c);
      }
    }
    return quoted.append('"').toString();
  }

  private Object nested() {
    if (++depth > DEPTH_MAX) {
      throw malformed();
    }
    Object value = value();
    depth--;
    return value;
  }

  private Object value() {
    if (skip("{")) {
      return object();
    }
    if (skip("[")) {
      return array();
    }
    if (skip("\"")) {
      return string();
    }
    int start = at;
    while (Character.isLetterOrDigit(text.charAt(at)) || "+-.".indexOf(text.charAt(at)) >= 0) {
      at++;
    }
    String word = text.substring(start, at);
    return switch (word) {
      case "null" -> null;
      case "true", "false" -> Boolean.valueOf(word);
      default -> number(word);
    };
  }

  private static Number number(String word) {
    try {
      return Long.valueOf(word);
    } catch (NumberFormatException notWhole) {
      return Double.valueOf(word);
    }
  }

  private Map<String, Object> object() {
    Map<String, Object> members = new HashMap<>();
    while (!skip("}")) {
      expect(members.isEmpty() ? "" : ",");
      expect("\"");
      String name = string();
      expect(":");
      members.put(name, nested());
    }
    return members;
  }

  private List<Object> array() {
    List<Object> items = new ArrayList<>();
    while (!skip("]")) {
      expect(items.isEmpty() ? "" : ",");
      items.add(nested());
    }
    return items;
  }

  private String string() {
    StringBuilder string = new StringBuilder();
    for (char c = text.charAt(at++); c != '"'; c = text.charAt(at++)) {
      string.append(c == '\\' ? escaped() : c);
    }
    return string.toString();
  }

  private char escaped() {
    char letter = text.charAt(at++);
    if (letter != 'u') {
      return "\"\\/\b\f\n\r\t".charAt("\"\\/bfnrt".indexOf(letter));
    }
    at += 4;
    return (char) HexFormat.fromHexDigits(text, at - 4, at);
  }

  private boolean skip(String token) {
    while (Character.isWhitespace(text.charAt(at))) {
      at++;
    }
    boolean isThere = text.startsWith(token, at);
    at += isThere ? token.length() : 0;
    return isThere;
  }

  private void expect(String token) {
    if (!skip(token)) {
      throw malformed();
    }
  }

  private IllegalStateException malformed() {
    return new IllegalStateException(
        "the server's JSON is malformed at index " + at + ": check that the program is kunci");
  }
}
