package example;

import static java.nio.charset.StandardCharsets.US_ASCII;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.lang.ProcessBuilder.Redirect;
import java.net.DatagramPacket;
import java.net.DatagramSocket;
import java.net.InetAddress;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.FutureTask;
import kunci.client.Client;
import kunci.client.HeldLock;
import kunci.client.KunciException;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/**
 * Moves a real node with TLS to another address behind its name. The system's resolver finds it, in
 * namespaces that have their own network, name server and hosts file.
 */
class MovedNodeTest extends WithProcesses {
  private static final String NAME = "kunci-0.kunci.test";
  private static final String SET_UP =
      "ip link set lo up && mount --bind hosts /etc/hosts"
          + " && mount --bind resolv.conf /etc/resolv.conf && exec \"$@\"";

  @ParameterizedTest
  @ValueSource(strings = {"dns", "hosts"})
  void locksAndListsFollowTheNameAndTlsChecksIt(String source) throws Exception {
    outputOf(kunci("cert ca"));
    outputOf(kunci("cert node 1 --host " + NAME));
    Files.writeString(directory.resolve("hosts"), "");
    Files.writeString(directory.resolve("resolv.conf"), "nameserver 127.0.0.1\n");
    // This JVM's cache never forgets, so waiting for it doesn't pass the test.
    Files.writeString(
        directory.resolve("security"),
        "networkaddress.cache.ttl=-1\nnetworkaddress.cache.negative.ttl=-1\n");
    outputOf(
        start(
            List.of(
                "unshare --map-root-user --net --pid --mount-proc --kill-child sh -c".split(" ")),
            SET_UP,
            "sh",
            System.getProperty("java.home") + "/bin/java",
            "-XX:TieredStopAtLevel=1",
            "-XX:-UsePerfData",
            "-Djava.security.properties=security",
            "-cp",
            System.getProperty("java.class.path"),
            Holder.class.getName(),
            System.getenv("KUNCI_BIN"),
            source));
  }

  static final class Holder {
    /** What the name server answers for every name. Null makes them unknown. */
    private static volatile InetAddress served;

    public static void main(String[] arguments) throws Exception {
      Thread names = new Thread(new FutureTask<>(() -> serve(new DatagramSocket(53))));
      names.setDaemon(true);
      names.start();
      Client.Builder trusting = Client.builder().ca(Path.of("ca.pem")).discover(false);
      Process node = startNode(arguments[0], arguments[1], "127.0.0.2");
      Client client = trusting.build(NAME + ":7400");
      HeldLock lock = insist(client.lock("r").ttl(Duration.ofHours(1))::acquire);
      insist(() -> client.list(""));

      node.destroyForcibly().waitFor();
      served = null;
      Files.writeString(Path.of("hosts"), "");
      assertThrows(KunciException.class, () -> client.status("r"));

      startNode(arguments[0], arguments[1], "127.0.0.3");
      assertTrue(insist(() -> client.status("r")).isHeld());
      assertEquals(1, insist(() -> client.list("")).locks().size());
      lock.check();

      Client misled = trusting.build("other.kunci.test:7400");
      for (Callable<?> call :
          List.<Callable<?>>of(() -> misled.status("r"), () -> misled.list(""))) {
        String why = assertThrows(KunciException.class, call::call).getMessage();
        assertTrue(why.matches("(?is).*matching other.kunci.test.*"), why);
      }
    }

    private static Process startNode(String kunci, String source, String address)
        throws IOException {
      if (source.equals("dns")) {
        served = InetAddress.getByName(address);
      } else {
        Files.writeString(Path.of("hosts"), address + " other.kunci.test " + NAME + " # moved\n");
      }
      var command = new ProcessBuilder(kunci);
      command
          .command()
          .addAll(
              List.of(
                  "server --data data --tls-cert node-1.pem --tls-key node-1.key --listen %s:7400 --advertise %s:7400"
                      .formatted(address, NAME)
                      .split(" ")));
      return command.redirectOutput(Redirect.DISCARD).redirectError(Redirect.INHERIT).start();
    }

    private static <T> T insist(Callable<T> call) throws Exception {
      while (true) {
        try {
          return call.call();
        } catch (KunciException e) {
          System.err.println(e.getMessage());
          Thread.sleep(100);
        }
      }
    }

    /** Answers questions for an IPv4 address as RFC 1035 says, and has no other records. */
    private static Void serve(DatagramSocket socket) throws IOException {
      while (true) {
        var packet = new DatagramPacket(new byte[512], 512);
        socket.receive(packet);
        int nameEnd = new String(packet.getData(), US_ASCII).indexOf(0, 12);
        ByteBuffer message = ByteBuffer.wrap(packet.getData()).position(nameEnd + 5);
        InetAddress address = served;
        boolean hasAnswer = address != null && message.getShort(nameEnd + 1) == 1;
        message.putShort(2, (short) (address == null ? 0x8183 : 0x8180));
        message.putShort(6, (short) (hasAnswer ? 1 : 0)).putInt(8, 0);
        if (hasAnswer) {
          // The name of the question, type A, class IN, no time to live, and four bytes.
          message.putShort((short) 0xc00c).putInt(0x0001_0001).putInt(0).putShort((short) 4);
          message.put(address.getAddress());
        }
        packet.setLength(message.position());
        socket.send(packet);
      }
    }
  }
}
