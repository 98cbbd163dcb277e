package kunci.client;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.math.BigDecimal;
import java.net.ProtocolException;
import java.nio.ByteBuffer;
import java.nio.charset.CharacterCodingException;
import java.util.Base64;
import java.util.HexFormat;

/**
 * How texts and numbers are written in a line. Its errors never show the line, which may have a
 * lease id.
 */
final class Coding {
  private static final HexFormat HEX = HexFormat.of().withUpperCase();
  private static final char REPLACEMENT = 0xFFFD;

  private Coding() {}

  static String encode(String text) {
    StringBuilder coded = null;
    int from = 0;
    for (int at = 0; at < text.length(); at++) {
      char c = text.charAt(at);
      if (c <= ' ' || c == 0x7F || c == '%' || c == '=' || c == '#' || c == ',') {
        coded = coded == null ? new StringBuilder() : coded;
        coded.append(text, from, at).append('%').append(HEX.toHexDigits((byte) c));
        from = at + 1;
      }
    }
    return coded == null ? text : coded.append(text, from, text.length()).toString();
  }

  static String decode(String what, String coded) throws ProtocolException {
    if (coded.indexOf('%') < 0) {
      return coded;
    }
    byte[] bytes = coded.getBytes(UTF_8);
    int length = 0;
    for (int at = 0; at < bytes.length; at++) {
      if (bytes[at] != '%') {
        bytes[length++] = bytes[at];
      } else if (at + 2 < bytes.length
          && HexFormat.isHexDigit(bytes[at + 1])
          && HexFormat.isHexDigit(bytes[at + 2])) {
        bytes[length++] =
            (byte)
                (HexFormat.fromHexDigit(bytes[at + 1]) * 16
                    + HexFormat.fromHexDigit(bytes[at + 2]));
        at += 2;
      } else {
        throw bad(what);
      }
    }
    return utf8(what, bytes, length);
  }

  static String toBase64(String text) {
    return Base64.getUrlEncoder().withoutPadding().encodeToString(text.getBytes(UTF_8));
  }

  static String fromBase64(String what, String coded) throws ProtocolException {
    try {
      byte[] bytes = Base64.getUrlDecoder().decode(coded);
      return utf8(what, bytes, bytes.length);
    } catch (IllegalArgumentException e) {
      throw bad(what);
    }
  }

  static String utf8(String what, byte[] bytes, int length) throws ProtocolException {
    String text = new String(bytes, 0, length, UTF_8);
    try {
      // The constructor is much faster than a decoder, but puts this character for a malformed one.
      return text.indexOf(REPLACEMENT) < 0
          ? text
          : UTF_8.newDecoder().decode(ByteBuffer.wrap(bytes, 0, length)).toString();
    } catch (CharacterCodingException e) {
      throw bad(what);
    }
  }

  /** Writes whole milliseconds as seconds, with no more decimals than needed. */
  static String seconds(long nanos) {
    long millis = nanos / Nanos.MILLI;
    return millis % 1_000 == 0
        ? Long.toString(millis / 1_000)
        : BigDecimal.valueOf(millis, 3).stripTrailingZeros().toPlainString();
  }

  /** Reads a number below 2^64. One beyond a {@code long} counts as the largest. */
  static long number(String what, String digits) throws ProtocolException {
    for (int at = 0; at < digits.length(); at++) {
      char least = at == 0 && digits.length() > 1 ? '1' : '0';
      if (digits.charAt(at) < least || digits.charAt(at) > '9') {
        throw bad(what);
      }
    }
    try {
      long number = Long.parseUnsignedLong(digits);
      return number < 0 ? Long.MAX_VALUE : number;
    } catch (NumberFormatException e) {
      throw bad(what);
    }
  }

  static ProtocolException bad(String what) {
    return new ProtocolException(
        "an answer can't be read, because "
            + what
            + " is missing or malformed; check that the address is a kunci server's");
  }
}
