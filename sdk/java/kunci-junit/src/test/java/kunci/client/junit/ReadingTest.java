package kunci.client.junit;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import kunci.client.Client;
import kunci.client.ErrorKind;
import kunci.client.KunciException;
import kunci.client.LockInfo;
import kunci.client.Watch;
import org.junit.jupiter.api.Test;

/** Tests metadata, lists and watches on one node. integrations.sh uses a cluster with TLS. */
class ReadingTest extends WithServer {
  private static final String ODD = "a b+&=%#?/é🔒";

  @Test
  void aListShowsWhatAStatusShows() throws Exception {
    kunci.freeze();
    String text = ODD + "\n\0\"\\";
    client.election(ODD + 1, HOUR, text).campaign();
    client.lock(ODD + 2).permits(2, 5).metadata("é".repeat(512)).acquire();
    client.lock(ODD + 3).acquire().releaseAndStayClosed(HOUR);
    request.acquire();
    assertEquals(Optional.of(text), client.inspect(ODD + 1).metadata());
    assertEquals(
        Stream.of(1, 2, 3).map(i -> client.inspect(ODD + i)).toList(), client.list(ODD).locks());
    assertEquals(4, client.list("").locks().size());
  }

  @Test
  void aListHasAllPagesAndAWatchFromAnEarlierOneHasAllEvents() throws Exception {
    long before = client.list(ODD).revision();
    List<String> names = IntStream.range(1_000, 2_040).mapToObj(i -> ODD + i).toList();
    for (int i = 0; i < names.size(); i += 16) {
      client.locks(names.subList(i, i + 16)).ttl(HOUR).acquire();
    }
    assertEquals(names, client.list(ODD).locks().stream().map(LockInfo::resource).toList());
    try (Watch watch = client.watch(ODD, before)) {
      for (String name : names) {
        assertEquals(Optional.of(name), watch.next().resource());
      }
    }
  }

  @Test
  void aWatchThatBreaksBeforeOrAfterItsFirstEventMissesAndRepeatsNothing() throws Exception {
    kunci.hold("r0");
    try (Watch watch = client.watch("r")) {
      for (String name : List.of("r1", "r2")) {
        kunci.cutLinks();
        kunci.hold("other/" + name);
        long token = kunci.hold(name);
        assertEquals(OptionalLong.of(token), watch.next().token());
      }
      assertEquals(Optional.empty(), watch.poll(Duration.ZERO));
    }
  }

  @Test
  void aWatchEndsWithItsOwnCloseOrItsClients() throws Exception {
    Watch first = client.watch("");
    Watch second = client.watch("");
    var waiting = Background.start(first::next);
    first.close();
    assertEquals(ErrorKind.CLOSED, ((KunciException) errorOf(waiting.result())).kind());
    client.close();
    assertEquals(ErrorKind.CLOSED, assertThrows(KunciException.class, second::next).kind());
    assertEquals(
        ErrorKind.CLOSED, assertThrows(KunciException.class, () -> client.watch("")).kind());
    eventually(
        () ->
            Thread.getAllStackTraces().keySet().stream()
                .noneMatch(thread -> thread.getName().equals("kunci-watch")));
  }

  @Test
  void aListWaitsForALeaderUntilTheRetryTimeout() throws Exception {
    Client hasty = kunci.client(options -> options.retryTimeout(Duration.ZERO));
    Client persistent = kunci.client(options -> options.retryTimeout(HOUR));
    kunci.noLeader(Duration.ofMinutes(1));
    var waiting = Background.start(() -> persistent.list(""));
    assertEquals(
        ErrorKind.UNAVAILABLE, assertThrows(KunciException.class, () -> hasty.list("")).kind());
    kunci.restoreLeader();
    assertEquals(List.of(), waiting.result().get().locks());
  }
}
