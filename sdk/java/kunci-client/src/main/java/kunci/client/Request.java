package kunci.client;

import static java.nio.charset.StandardCharsets.UTF_8;
import static kunci.client.Coding.encode;
import static kunci.client.Coding.seconds;

import java.util.List;
import java.util.OptionalLong;
import java.util.stream.Collectors;

/** A request of the native protocol, and its line. */
sealed interface Request {
  /** The line without its tag. It may have secrets in it. */
  String text();

  default byte[] line(long tag) {
    return (text() + " #" + tag + "\n").getBytes(UTF_8);
  }

  record Acquire(
      List<String> resources,
      Claim claim,
      long ttl,
      Wait queue,
      String requestId,
      String owner,
      long lockDelay)
      implements Request {
    String resource() {
      return resources.get(0);
    }

    @Override
    public String text() {
      String limit = queue instanceof Wait.UpTo upTo ? seconds(upTo.nanos()) : "0";
      String wait = queue instanceof Wait.Try ? "try" : limit;
      String delay = lockDelay < Nanos.MILLI ? "" : " delay=" + seconds(lockDelay);
      String subject = "A " + encode(resource()) + " " + seconds(ttl) + " " + wait;
      String names = " req=" + encode(requestId) + " owner=" + encode(owner);
      return subject + names + delay + claim.field() + also();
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

  /** The resource stays closed until {@code close} after the grant. */
  record Release(String resource, Secret leaseId, long close) implements Request {
    Release(String resource, Secret leaseId) {
      this(resource, leaseId, 0);
    }

    @Override
    public String text() {
      String text = "R " + encode(resource) + " " + leaseId.reveal();
      return close < Nanos.MILLI ? text : text + " close=" + seconds(close);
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

  /** The access token may be null. Version 2 brings the reports of ended leases. */
  record Hello(Secret accessToken) implements Request {
    @Override
    public String text() {
      return accessToken == null ? "H 2" : "H 2 token=" + encode(accessToken.reveal());
    }
  }

  record Ping() implements Request {
    @Override
    public String text() {
      return "P";
    }
  }
}
