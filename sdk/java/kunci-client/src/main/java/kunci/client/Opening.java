package kunci.client;

import java.io.IOException;
import java.net.InetSocketAddress;
import java.net.ProtocolException;
import java.nio.channels.SocketChannel;
import java.util.List;
import java.util.Optional;
import javax.net.ssl.SSLEngine;

/**
 * Makes one connection, from the lookup of its name to the server's welcome. It belongs to the
 * loop.
 */
final class Opening implements Connection.Listener {
  /** A resolver usually repeats an unanswered question after 5 s. */
  private static final long LOOKUP_WITHIN = 10 * Nanos.SECOND;

  /** A server that only accepts doesn't count as one. */
  private static final long WELCOME_WITHIN = 2_500 * Nanos.MILLI;

  /**
   * The first handshake of a JVM loads and interprets its cryptography, which is no server's fault.
   */
  private static final long HANDSHAKE_WITHIN = 5 * Nanos.SECOND;

  private final Cell cell;
  private final Link link;
  private final GivenAddresses given;
  private final Loop.Timer limit;
  private final Loop.Timer comparison;
  private String missing;
  private Dial dial;
  private Connection connection;
  private Secret shown;
  private boolean isReadingToken;
  private boolean isOver;

  /** Null until it has come. It may then have to wait for the other given addresses. */
  private Answer.Welcome welcome;

  private long welcomedAt;

  /** The newest list of members that has come during that wait, or null. */
  private AnswerLine earlyMembers;

  /** What takes blocking calls to find. The engine is null without TLS. */
  private record Prepared(List<InetSocketAddress> addresses, SSLEngine engine) {}

  Opening(Cell cell, Link link) {
    this.cell = cell;
    this.link = link;
    given = cell.links.view.given;
    limit = cell.loop.timer(() -> broke(missing));
    comparison = cell.loop.timer(this::waited);
  }

  void begin() {
    expect("no address for its name", LOOKUP_WITHIN);
    cell.core.offload(
        () ->
            new Prepared(
                Dial.lookUp(link.endpoint),
                cell.core.tls == null ? null : cell.core.tls.engineFor(link.endpoint)),
        this::dial,
        error -> broke(Errors.words(error)));
  }

  void cancel() {
    isOver = true;
    limit.cancel();
    given.endWait(comparison);
    if (dial != null) {
      dial.cancel();
    }
    if (connection != null) {
      connection.close();
    }
  }

  @Override
  public void received(AnswerLine line) throws ProtocolException {
    if (welcome != null) {
      receivedEarly(line);
    } else if (line.answer() instanceof Answer.Welcome first) {
      welcomed(first);
    } else if (line.answer().isUnauthenticated() && !isReadingToken) {
      isReadingToken = true;
      Secret refused = shown;
      cell.core.offload(
          () -> cell.core.accessToken.hasReplaced(refused),
          isReplaced -> tokenRead(isReplaced, line.answer()),
          error -> broke(Errors.words(error)));
    } else {
      throw new ProtocolException(
          line.answer() instanceof Answer.Refused refused
              ? refused.words()
              : "the first answer isn't a welcome");
    }
  }

  @Override
  public void mayWrite() {
    connection.flush();
  }

  @Override
  public void broke(String why) {
    if (!isOver) {
      cancel();
      if (welcome == null) {
        given.failed(link.endpoint);
      }
      link.notOpened(why);
    }
  }

  private void dial(Prepared prepared) {
    if (!isOver) {
      expect("no connection", Dial.CONNECT_WITHIN);
      dial =
          new Dial(
              cell.loop,
              prepared.addresses,
              channel -> connected(channel, prepared.engine),
              this::broke);
      dial.tryNext();
    }
  }

  private void connected(SocketChannel channel, SSLEngine engine) {
    try {
      Transport transport =
          engine == null ? new Transport.Plain(channel) : new TlsTransport(channel, engine);
      connection = new Connection(cell.loop, channel, transport, this);
    } catch (IOException e) {
      Loop.closeQuietly(channel);
      broke(Errors.words(e));
      return;
    }
    expect("connected, and no welcome", WELCOME_WITHIN + (engine == null ? 0 : HANDSHAKE_WITHIN));
    sayHello();
  }

  private void sayHello() {
    shown = cell.core.accessToken.current();
    connection.append(new Request.Hello(shown), Conversation.OWN_TAG);
    connection.flush();
  }

  private void welcomed(Answer.Welcome first) throws ProtocolException {
    if (first.version() < Request.Hello.VERSION) {
      throw new ProtocolException(
          "the node speaks version %s of the protocol: expected %s; upgrade the node"
              .formatted(first.version(), Request.Hello.VERSION));
    }
    welcome = first;
    welcomedAt = Loop.now();
    limit.cancel();
    given.welcomed(link.endpoint, welcome);
    if (!cell.links.view.wouldTake(link, welcome)) {
      admit();
    } else if (given.areSettled(welcome)) {
      compare();
    } else {
      given.await(welcome, comparison);
      cell.links.connectUnknown();
    }
  }

  private void receivedEarly(AnswerLine line) throws ProtocolException {
    if (line.answer() instanceof Answer.Members) {
      earlyMembers = line;
    } else if (line.answer() instanceof Answer.Refused refused) {
      throw new ProtocolException(refused.words());
    }
  }

  private void waited() {
    given.endWait(comparison);
    try {
      compare();
    } catch (ProtocolException e) {
      broke(Errors.words(e));
    }
  }

  private void compare() throws ProtocolException {
    Optional<String> objection = given.objection(link.endpoint, welcome);
    if (objection.isPresent()) {
      throw new ProtocolException(objection.get());
    }
    admit();
  }

  private void admit() throws ProtocolException {
    cell.links.welcomed(link, welcome);
    Conversation conversation = handOver(welcome, welcomedAt);
    if (earlyMembers != null) {
      conversation.received(earlyMembers);
    }
  }

  private void tokenRead(boolean isReplaced, Answer refusal) {
    isReadingToken = false;
    if (isOver || welcome != null) {
      return;
    }
    if (isReplaced && connection.hasRoom()) {
      sayHello();
    } else if (link.isLearned || link.isOfOtherCell) {
      broke("it refused the hello, so its cluster is unknown");
    } else {
      // The node refuses each request of a client that it doesn't know, and so tells callers why.
      given.failed(link.endpoint);
      handOver(refusal, Loop.now());
    }
  }

  private Conversation handOver(Answer greeting, long greetedAt) {
    isOver = true;
    limit.cancel();
    var conversation = new Conversation(cell, link, connection, shown, greeting, greetedAt);
    connection.listen(conversation);
    link.opened(conversation);
    return conversation;
  }

  private void expect(String otherwise, long within) {
    missing = otherwise + " within " + Nanos.text(within);
    limit.ringAfter(within);
  }
}
