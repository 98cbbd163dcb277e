package kunci.client;

import static java.nio.charset.StandardCharsets.UTF_8;
import static kunci.client.FakeNode.eventually;

import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

/** A new term ends the client's own pauses. The conformance scenarios have the rest about terms. */
class TermsTest {
  private final List<FakeNode> nodes = new ArrayList<>();
  private final TestClock clock = new TestClock();
  private Member old;
  private Member next;
  private Client client;

  @BeforeEach
  void oldLeadsInTerm7() throws Exception {
    old = new Member();
    next = new Member();
    clock.freeze();
    client = Client.builder().clock(clock).connect(old.node.endpoint(), next.node.endpoint());
    old.announce(old, "term=7 here=true");
    next.announce(old, "term=7");
  }

  @AfterEach
  void close() {
    client.close();
    nodes.forEach(FakeNode::close);
  }

  @Test
  void aPauseEndsWhenTheLeaderServes() throws Exception {
    next.announce(next, "term=8");
    Core core = client.lock("r").call(lock -> lock.core);
    CompletableFuture<Outcome> tried = new CompletableFuture<>();
    core.<Void>submit(
            paused -> {
              new Round(core.cells.home, new Request.Query("r"), Nanos.FOREVER, tried::complete)
                  .beginAnewAfter(3_600 * Nanos.SECOND);
              paused.complete(null);
            })
        .get();
    next.announce(next, "term=8 here=true");
    tried.get();
  }

  @Test
  void aNewTermRepeatsAFailedRenewalWhileTheClockStands() throws Exception {
    old.answering('N', "E N r code=no_quorum applied=no");
    HeldLock lock = client.lock("r").ttl(Duration.ofHours(1)).acquire();
    clock.leap(Duration.ofMinutes(21));
    old.await("N");
    old.announce(old, "term=7 here=true");
    next.announce(next, "term=8 here=true");
    next.await("N");
    lock.close();
  }

  private final class Member {
    private final Map<Character, String> answers = Collections.synchronizedMap(new HashMap<>());
    final FakeNode node;

    Member() throws IOException {
      node = new FakeNode(line -> answers.getOrDefault(line.charAt(0), FakeNode.usual(line)));
      nodes.add(node);
    }

    /** Null is silence. */
    Member answering(char operation, String answer) {
      answers.put(operation, answer);
      return this;
    }

    void await(String operation) throws InterruptedException {
      eventually(() -> node.count(operation) > 0);
    }

    void say(String line) throws IOException, InterruptedException {
      eventually(() -> node.answered != null);
      node.answered.getOutputStream().write((line + "\n").getBytes(UTF_8));
    }

    /** Returns when the client has read the line, which it shows by greeting a new member. */
    void announce(Member leader, String fields) throws IOException, InterruptedException {
      Member added = new Member().answering('H', null);
      say(
          "U ? members=%s leader=%s %s"
              .formatted(added.node.endpoint(), leader.node.endpoint(), fields));
      added.await("H");
    }
  }
}
