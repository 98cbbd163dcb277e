package kunci.client;

import java.io.EOFException;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.channels.SocketChannel;

/** Bytes over a socket that never blocks, with or without TLS. */
interface Transport {
  /**
   * Reads from the socket once, and passes on all that this yields. The server's close is an error.
   */
  void read(Sink sink) throws IOException;

  /** Writes what can be written now, and tells whether the socket has to take more. */
  boolean write(ByteBuffer bytes) throws IOException;

  interface Sink {
    /** Takes all remaining bytes. */
    void take(ByteBuffer bytes) throws IOException;
  }

  final class Plain implements Transport {
    private final SocketChannel channel;
    private final ByteBuffer received = ByteBuffer.allocate(16 * 1_024);

    Plain(SocketChannel channel) {
      this.channel = channel;
    }

    @Override
    public void read(Sink sink) throws IOException {
      if (channel.read(received.clear()) < 0) {
        throw new EOFException("closed by the server");
      }
      sink.take(received.flip());
    }

    @Override
    public boolean write(ByteBuffer bytes) throws IOException {
      if (bytes.hasRemaining()) {
        channel.write(bytes);
      }
      return bytes.hasRemaining();
    }
  }
}
