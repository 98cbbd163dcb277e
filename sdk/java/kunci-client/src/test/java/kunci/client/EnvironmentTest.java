package kunci.client;

import static kunci.client.OptionsTest.invalid;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.stream.Collectors;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Which settings the variables give. Nothing here connects. */
class EnvironmentTest {
  private static final List<String> VARIABLES =
      List.of(
          "KUNCI_ENDPOINTS",
          "KUNCI_CA_FILE",
          "KUNCI_CERT_FILE",
          "KUNCI_KEY_FILE",
          "KUNCI_ACCESS_TOKEN_FILE",
          "KUNCI_ACCESS_TOKEN",
          "KUNCI_BEST_EFFORT");

  @Test
  void anEmptyVariableIsUnset() {
    Core.Settings settings = Client.builder().settings(allAre(""));
    assertEquals("[127.0.0.1:7400]", settings.endpoints().toString());
    assertNull(settings.tls());
    assertNull(settings.accessToken().current());
    assertFalse(settings.allowsBestEffort());
  }

  @Test
  void aClientWithItsOwnEndpointsReadsNoVariable() {
    assertNull(Client.builder().settings(allAre("no such"), "a:1").accessToken().current());
  }

  @Test
  void anErrorNamesItsVariableAndHalfAPairNamesTheOther() {
    for (String name : VARIABLES) {
      assertTrue(errorOf(name).startsWith(name), name);
    }
    assertTrue(errorOf("KUNCI_CERT_FILE").contains("KUNCI_KEY_FILE"));
    assertTrue(errorOf("KUNCI_KEY_FILE").contains("KUNCI_CERT_FILE"));
  }

  @Test
  void anOptionBeatsItsVariableAndATokenFileBeatsAToken(@TempDir Path directory) throws Exception {
    Path file = Files.writeString(directory.resolve("token"), "\ufefffiled\r\n");
    var variables =
        Map.of(
            "KUNCI_ACCESS_TOKEN_FILE",
            file.toString(),
            "KUNCI_ACCESS_TOKEN",
            "plain",
            "KUNCI_BEST_EFFORT",
            "1");
    Core.Settings read = Client.builder().settings(variables);
    assertEquals(new Secret("filed"), read.accessToken().current());
    assertTrue(read.allowsBestEffort());
    Core.Settings given = Client.builder().accessToken("own").bestEffort(false).settings(variables);
    assertEquals(new Secret("own"), given.accessToken().current());
    assertFalse(given.allowsBestEffort());
  }

  private static Map<String, String> allAre(String value) {
    return VARIABLES.stream().collect(Collectors.toMap(name -> name, name -> value));
  }

  private static String errorOf(String name) {
    return invalid(() -> Client.builder().settings(Map.of(name, "no such")));
  }
}
