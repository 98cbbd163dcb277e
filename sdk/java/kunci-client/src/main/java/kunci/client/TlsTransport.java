package kunci.client;

import java.io.EOFException;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.channels.SocketChannel;
import java.util.concurrent.Callable;
import javax.net.ssl.SSLEngine;
import javax.net.ssl.SSLEngineResult;
import javax.net.ssl.SSLEngineResult.HandshakeStatus;
import javax.net.ssl.SSLException;

/**
 * TLS over a socket that never blocks. Reads and writes drive the handshake, and later updates of
 * keys.
 */
final class TlsTransport implements Transport {
  private final SocketChannel channel;
  private final SSLEngine engine;
  private final ByteBuffer incoming;
  private final ByteBuffer outgoing;
  private final ByteBuffer plain;

  TlsTransport(SocketChannel channel, SSLEngine engine) {
    this.channel = channel;
    this.engine = engine;
    int recordBytes = engine.getSession().getPacketBufferSize();
    incoming = ByteBuffer.allocate(recordBytes);
    outgoing = ByteBuffer.allocate(2 * recordBytes);
    plain = ByteBuffer.allocate(recordBytes);
  }

  @Override
  public void read(Sink sink) throws IOException {
    if (channel.read(incoming) < 0) {
      throw new EOFException("closed by the server");
    }
    incoming.flip();
    boolean hasProgressed = true;
    while (hasProgressed && incoming.hasRemaining()) {
      hasProgressed = step(() -> engine.unwrap(incoming, plain.clear()));
      sink.take(plain.flip());
      // The engine reads no further record before it has written its own.
      if (engine.getHandshakeStatus() == HandshakeStatus.NEED_WRAP) {
        hasProgressed |= step(() -> engine.wrap(ByteBuffer.allocate(0), outgoing));
      }
    }
    if (!incoming.compact().hasRemaining()) {
      throw new SSLException("the server sends TLS records that can't be read");
    }
  }

  @Override
  public boolean write(ByteBuffer bytes) throws IOException {
    while (true) {
      boolean hasMore =
          bytes.hasRemaining() || engine.getHandshakeStatus() == HandshakeStatus.NEED_WRAP;
      boolean hasProgressed = hasMore && step(() -> engine.wrap(bytes, outgoing));
      if (outgoing.position() > 0) {
        channel.write(outgoing.flip());
        if (outgoing.compact().position() > 0) {
          return true;
        }
      } else if (!hasProgressed) {
        return false;
      }
    }
  }

  /** Runs one operation of the engine with its tasks, and tells whether anything was done. */
  private boolean step(Callable<SSLEngineResult> operation) throws IOException {
    SSLEngineResult result;
    boolean ranTask = false;
    try {
      result = operation.call();
      // The tasks only compute, since the authorities are in memory.
      for (Runnable task = engine.getDelegatedTask();
          task != null;
          task = engine.getDelegatedTask()) {
        task.run();
        ranTask = true;
      }
    } catch (Exception e) {
      // The engine also reports some bad input with unchecked exceptions.
      throw new SSLException(
          "TLS failed: "
              + Errors.words(e)
              + "; check the authority, the certificates, and that the node speaks TLS",
          e);
    }
    if (result.getStatus() == SSLEngineResult.Status.CLOSED) {
      throw new EOFException("closed by the server");
    }
    return ranTask || result.bytesConsumed() > 0 || result.bytesProduced() > 0;
  }
}
