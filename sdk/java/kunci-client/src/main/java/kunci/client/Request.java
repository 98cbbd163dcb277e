package kunci.client;

import static java.nio.charset.StandardCharsets.UTF_8;
import static kunci.client.Coding.encode;
import static kunci.client.Coding.seconds;

import java.util.List;
import java.util.OptionalLong;
import java.util.stream.Collectors;

/** A request of the native protocol, and its line. */
sealed interface Request {
  /** The longest line, unless it lists a pool. */
  int BYTES_MAX = 4_096;

  int POOL_BYTES_MAX = 65_536;

  /** The line without its tag. It may have secrets in it. */
  String text();

  /** Whether a deadline depends on this request, which is about a whole session. */
  default boolean keepsSession() {
    return this instanceof Keep || this instanceof ListLeases;
  }

  /** Whether it ends a lease or a wait. */
  default boolean givesUp() {
    return this instanceof Release || this instanceof Transfer || this instanceof Cancel;
  }

  default byte[] line(long tag) {
    return (text() + " #" + tag + "\n").getBytes(UTF_8);
  }

  /** The session may be null. A lease in a session has the TTL of that session. */
  record Acquire(
      List<String> resources,
      Claim claim,
      long ttl,
      Wait queue,
      String requestId,
      String owner,
      long lockDelay,
      String metadata,
      SessionProof session)
      implements Request {
    String resource() {
      return resources.get(0);
    }

    Release releaseOf(Answer.Granted grant) {
      String held = grant.members().isEmpty() ? resource() : grant.members().get(0);
      return new Release(held, grant.leaseId(), Closing.NONE, session);
    }

    @Override
    public String text() {
      String limit = queue instanceof Wait.UpTo upTo ? seconds(upTo.nanos()) : "0";
      String wait = queue instanceof Wait.Try ? "try" : limit;
      String delay = lockDelay < Nanos.MILLI ? "" : " delay=" + seconds(lockDelay);
      String duration = session == null ? seconds(ttl) : "-";
      String subject = "A " + encode(resource()) + " " + duration + " " + wait;
      String names = " req=" + encode(requestId) + " owner=" + encode(owner);
      String meta = metadata.isEmpty() ? "" : " meta=" + Coding.toBase64(metadata);
      return subject + names + delay + meta + claim.field() + also() + SessionProof.fields(session);
    }

    private String also() {
      return resources.size() == 1
          ? ""
          : resources.stream()
              .skip(1)
              .map(Coding::encode)
              .collect(Collectors.joining(",", " also=", ""));
    }
  }

  /** A TTL replaces that of the lease from now on. */
  record Renew(String resource, Secret leaseId, OptionalLong ttl) implements Request {
    @Override
    public String text() {
      String text = "N " + encode(resource) + " " + leaseId.reveal();
      return ttl.isEmpty() ? text : text + " " + seconds(ttl.getAsLong());
    }
  }

  /** The session may be null. */
  record Release(String resource, Secret leaseId, Closing closing, SessionProof session)
      implements Request {
    Release withoutClose() {
      return new Release(resource, leaseId, Closing.NONE, session);
    }

    @Override
    public String text() {
      String text = "R " + encode(resource) + " " + leaseId.reveal();
      return text + closing.field() + SessionProof.fields(session);
    }
  }

  /** The release of a lease that can't exist. A node only compares its time with the policy. */
  record CloseCheck(String resource, long close) implements Request {
    @Override
    public String text() {
      return new Release(resource, new Secret("A".repeat(22)), Closing.until(close), null).text();
    }
  }

  /** The caller may be null. */
  record Transfer(
      String resource,
      Secret leaseId,
      OptionalLong ttl,
      String owner,
      String caller,
      String requestId)
      implements Request {
    @Override
    public String text() {
      String lease = leaseId.reveal() + (ttl.isEmpty() ? "" : " " + seconds(ttl.getAsLong()));
      String to = "owner=" + encode(owner) + (caller == null ? "" : " caller=" + encode(caller));
      return String.join(" ", "X", encode(resource), lease, to, "req=" + encode(requestId));
    }
  }

  record Cancel(String resource, String requestId, String owner) implements Request {
    @Override
    public String text() {
      return "C " + encode(resource) + " " + encode(requestId) + " owner=" + encode(owner);
    }
  }

  record Query(String resource) implements Request {
    @Override
    public String text() {
      return "Q " + encode(resource);
    }
  }

  /** The guard may be null. */
  record Begin(Secret secret, long ttl, String owner, Secret guard) implements Request {
    @Override
    public String text() {
      String text = "B " + secret.reveal() + " " + seconds(ttl) + " owner=" + encode(owner);
      return guard == null ? text : text + " guard=" + guard.reveal();
    }
  }

  record Keep(SessionProof session) implements Request {
    @Override
    public String text() {
      return "K " + session.arguments();
    }
  }

  /** Asks for the grant tokens above {@code after}, which is zero for the first page. */
  record ListLeases(SessionProof session, long after) implements Request {
    @Override
    public String text() {
      return "I " + session.arguments() + (after == 0 ? "" : " after=" + after);
    }
  }

  record End(SessionProof session) implements Request {
    @Override
    public String text() {
      return "F " + session.arguments();
    }
  }

  /** The access token may be null. */
  record Hello(Secret accessToken) implements Request {
    static final int VERSION = 3;

    @Override
    public String text() {
      return "H " + VERSION + (accessToken == null ? "" : " token=" + encode(accessToken.reveal()));
    }
  }

  record Ping() implements Request {
    @Override
    public String text() {
      return "P";
    }
  }
}
