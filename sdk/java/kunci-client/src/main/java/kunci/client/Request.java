package kunci.client;

import static java.nio.charset.StandardCharsets.UTF_8;
import static kunci.client.Coding.encode;
import static kunci.client.Coding.seconds;

import java.util.OptionalLong;

/** A request of the native protocol, and its line. */
sealed interface Request {
  /** The line without its tag. It may have secrets in it. */
  String text();

  default byte[] line(long tag) {
    return (text() + " #" + tag + "\n").getBytes(UTF_8);
  }

  record Acquire(
      String resource, long ttl, Wait queue, String requestId, String owner, long lockDelay)
      implements Request {
    @Override
    public String text() {
      String limit = queue instanceof Wait.UpTo upTo ? seconds(upTo.nanos()) : "0";
      String wait = queue instanceof Wait.Try ? "try" : limit;
      String names = "req=" + encode(requestId) + " owner=" + encode(owner);
      String delay = lockDelay < Nanos.MILLI ? "" : " delay=" + seconds(lockDelay);
      return String.join(" ", "A", encode(resource), seconds(ttl), wait, names) + delay;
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

  record Release(String resource, Secret leaseId) implements Request {
    @Override
    public String text() {
      return "R " + encode(resource) + " " + leaseId.reveal();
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
