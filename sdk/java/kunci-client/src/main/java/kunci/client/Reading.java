package kunci.client;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.net.URLEncoder;
import java.net.http.HttpResponse;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.TimeUnit;
import java.util.stream.Collectors;
import java.util.stream.Stream;

/**
 * The HTTP requests of one list or watch. It tries the nodes in turn, and stays with one cluster.
 * It blocks, and belongs to one thread at a time.
 */
final class Reading {
  private final Core core;
  private final String prefix;

  /** Null until it is known. Revisions have a meaning only in this cluster's history. */
  private String cluster;

  private Endpoint lastAsked;
  private Endpoint avoided;

  /** Takes over the body of a success. If it throws, the next node is asked. */
  interface Parser<T> {
    T parse(HttpBody body) throws IOException, InterruptedException;
  }

  private record Page(Listing listing, Optional<String> next, Optional<String> cursor) {
    static Page parse(HttpBody body) throws IOException, InterruptedException {
      JsonObject page = JsonObject.read(body.readAll());
      return new Page(
          page.asListing(), page.find("next", String.class), page.find("cursor", String.class));
    }
  }

  Reading(Core core, String prefix) {
    this.core = core;
    this.prefix = Names.prefix(Objects.requireNonNull(prefix, "prefix"));
  }

  Listing list() throws InterruptedException {
    return allPages().listing;
  }

  CursorListing listWithCursor() throws InterruptedException {
    Page all = allPages();
    return new CursorListing(
        all.listing.locks(), all.cursor.orElse(Long.toString(all.listing.revision())));
  }

  /** Returns all locks, with the revision and the cursor of the first page. */
  private Page allPages() throws InterruptedException {
    Page first = pageAfter("");
    List<LockInfo> locks = new ArrayList<>(first.listing.locks());
    for (Page page = first; page.next.isPresent(); ) {
      page = pageAfter(page.next.get());
      locks.addAll(page.listing.locks());
    }
    return new Page(
        new Listing(List.copyOf(locks), first.listing.revision()), Optional.empty(), first.cursor);
  }

  private Page pageAfter(String resource) throws InterruptedException {
    return get("/locks", Map.of("limit", "1000", "after", resource), Page::parse);
  }

  /** Lets the node whose stream broke be the last to be asked. */
  void avoidLastNode() {
    avoided = lastAsked;
  }

  /**
   * Asks each node, and again until the retry timeout while one says that it is unavailable. Empty
   * parameters are left out.
   */
  <T> T get(String path, Map<String, String> parameters, Parser<T> parser)
      throws InterruptedException {
    String target = path + query(parameters);
    var retries = new Retries(core.retryTimeout);
    while (true) {
      Outcome.Passing unavailable = null;
      for (Endpoint node : nodes()) {
        try {
          return ask(node, target, parser);
        } catch (IOException e) {
          avoidLastNode();
          retries.failed(
              new Outcome.Failed(
                  Certainty.NOT_APPLIED, "HTTP to " + node + ": " + Errors.words(e)));
        } catch (Unavailable e) {
          unavailable =
              new Outcome.Passing(e.code, Certainty.NOT_APPLIED, e.getMessage(), Round.PAUSE);
        }
      }
      if (unavailable == null) {
        throw retries.unreachable();
      }
      TimeUnit.NANOSECONDS.sleep(
          retries
              .pauseAfter(unavailable, Loop.now())
              .orElseThrow(() -> retries.over(Certainty.NOT_APPLIED)));
    }
  }

  private String query(Map<String, String> parameters) {
    return Stream.concat(Stream.of(Map.entry("prefix", prefix)), parameters.entrySet().stream())
        .filter(pair -> !pair.getValue().isEmpty())
        .map(pair -> pair.getKey() + "=" + URLEncoder.encode(pair.getValue(), UTF_8))
        .collect(Collectors.joining("&", "?", ""));
  }

  private List<Endpoint> nodes() throws InterruptedException {
    Futures.checkInterrupt();
    Links.Known known =
        Futures.join(core.submit(result -> result.complete(core.cells.best().links.known())));
    if (cluster == null) {
      cluster = known.cluster();
    }
    return known.nodes().stream()
        .sorted(Comparator.comparing(node -> node.equals(avoided)))
        .toList();
  }

  private <T> T ask(Endpoint node, String target, Parser<T> parser)
      throws IOException, InterruptedException, Unavailable {
    lastAsked = node;
    Secret shown = core.accessToken.current();
    HttpResponse<HttpBody> response = core.http().get(node, target, shown, cluster);
    Answer.Refused refusal;
    try {
      if (response.statusCode() == 200) {
        T value = parser.parse(response.body());
        cluster = response.headers().firstValue("Kunci-Cluster").orElse(cluster);
        return value;
      }
      refusal = JsonObject.read(response.body().readAll()).asRefusal();
    } catch (Exception e) {
      response.body().close();
      throw e;
    }
    if (response.statusCode() == 503) {
      throw new Unavailable(refusal);
    }
    if (refusal.isUnauthenticated() && core.accessToken.hasReplaced(shown)) {
      return ask(node, target, parser);
    }
    throw Errors.of(refusal.isUnauthenticated() ? refusal.ofAccessToken(shown) : refusal);
  }

  /** A node can't serve now, for example during an election. */
  private static final class Unavailable extends Exception {
    private static final long serialVersionUID = 1;

    final String code;

    Unavailable(Answer.Refused refusal) {
      super(refusal.words());
      code = refusal.code();
    }
  }
}
