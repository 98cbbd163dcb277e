package kunci.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.util.List;
import org.junit.jupiter.api.Test;

/** The slots of names, and the table of routes. The conformance scenarios have the redirects. */
class RoutingTest {
  @Test
  void slotsAreThoseOfTheServer() {
    var names =
        List.of(
            "orders", "orders/", "orders/42", "orders/42/items", "orders/43", "kunci/é", "/a/b");
    assertEquals(
        List.of(494, 598, 350, 350, 456, 298, 860), names.stream().map(Routes::slotOf).toList());
  }

  @Test
  void theNewestRouteReplacesOnlyItsOwnSlotsAndAFullTableForgetsAll() {
    var routes = new Routes<String>();
    routes.learn("orders", 0, 1_023, "a");
    routes.learn("orders/43", 351, 493, "b");
    assertEquals(
        "aba", routes.find("orders/42") + routes.find("orders/43") + routes.find("orders"));
    routes.forget("orders/43", "b");
    assertNull(routes.find("orders/43"));
    for (int i = 0; i < 4_096; i++) {
      assertEquals("a", routes.find("orders"));
      routes.learn("n" + i, 0, 1_023, "b");
    }
    assertNull(routes.find("orders"));
  }

  @Test
  void aReleaseThatIsAlwaysRedirectedIsUnavailable() throws Exception {
    String redirect =
        "E R r code=other_cluster applied=no reason=wrong_cell"
            + " cell=eu cluster=two slots=0-1023 members=127.0.0.1:1";
    try (FakeNode node = FakeNode.answering("R", redirect);
        Client client = Client.connect(node.endpoint())) {
      HeldLock lock = client.lock("r").acquire();
      assertEquals(ErrorKind.UNAVAILABLE, assertThrows(KunciException.class, lock::release).kind());
    }
  }
}
