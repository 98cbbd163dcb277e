package kunci.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.net.ProtocolException;
import java.util.List;
import java.util.Optional;
import org.junit.jupiter.api.Test;

/** Responses that today's nodes don't send. */
class JsonObjectTest {
  @Test
  void kindsAndFieldsOfALaterVersionArePassedOn() throws Exception {
    var event =
        new Event(
            JsonObject.read("{\"revision\":7,\"kind\":\"new\",\"load\":1.5e+1,\"more\":[{},null]}"),
            "7");
    assertEquals("new", event.kind());
    assertEquals(Optional.of("15.0"), event.field("load"));
  }

  @Test
  void aMalformedResponseIsAnErrorOfTheProtocol() {
    for (String bad :
        List.of(
            "",
            "<html>",
            "{}",
            "{\"locks\":[1]}",
            "{\"locks\":[],\"revision\":\"1\"}",
            "{\"a\":" + "[".repeat(100_000))) {
      assertThrows(ProtocolException.class, () -> JsonObject.read(bad).asListing());
    }
  }
}
