package kunci.client;

import java.io.IOException;
import java.net.ProtocolException;
import java.nio.ByteBuffer;
import java.nio.channels.SelectionKey;
import java.nio.channels.SocketChannel;
import java.util.Optional;

/**
 * Lines over one socket, with buffers of a fixed size in both directions. It belongs to the loop.
 */
final class Connection {
  private static final int UNWRITTEN_BYTES_MAX = Request.POOL_BYTES_MAX + 12 * 1_024;

  interface Listener {
    /** Takes an answer, or throws to end the connection. */
    void received(AnswerLine line) throws ProtocolException;

    /** Something has happened after which a flush may get further. */
    void mayWrite();

    void broke(String why);
  }

  private final SelectionKey key;
  private final Transport transport;
  private final ByteBuffer unwritten = ByteBuffer.allocate(UNWRITTEN_BYTES_MAX);

  /** The line that is being read, with a place for its carriage return. */
  private final byte[] line = new byte[AnswerLine.BYTES_MAX + 1];

  private int lineLength;
  private Listener listener;
  private long wroteAt = Loop.now();

  Connection(Loop loop, SocketChannel channel, Transport transport, Listener listener)
      throws IOException {
    this.transport = transport;
    this.listener = listener;
    key = loop.watch(channel, SelectionKey.OP_READ, this::ready);
  }

  void listen(Listener next) {
    listener = next;
  }

  /** Whether any request can be appended. */
  boolean hasRoom() {
    return key.isValid() && unwritten.remaining() > Request.POOL_BYTES_MAX;
  }

  void append(Request request, long tag) {
    unwritten.put(request.line(tag));
  }

  /** When the last bytes of a request left, in the loop's time. */
  long wroteAt() {
    return wroteAt;
  }

  void flush() {
    if (!key.isValid()) {
      return;
    }
    try {
      boolean isSocketFull = transport.write(unwritten.flip());
      if (unwritten.position() > 0) {
        wroteAt = Loop.now();
      }
      unwritten.compact();
      key.interestOps(SelectionKey.OP_READ | (isSocketFull ? SelectionKey.OP_WRITE : 0));
    } catch (IOException e) {
      listener.broke(Errors.words(e));
    }
  }

  void close() {
    Loop.closeQuietly(key.channel());
  }

  private void ready() {
    try {
      transport.read(this::split);
      listener.mayWrite();
    } catch (IOException e) {
      listener.broke(Errors.words(e));
    }
  }

  private void split(ByteBuffer bytes) throws ProtocolException {
    while (bytes.hasRemaining()) {
      byte next = bytes.get();
      if (next == '\n') {
        Optional<AnswerLine> read = AnswerLine.read(line, lineLength);
        lineLength = 0;
        if (read.isPresent()) {
          listener.received(read.get());
        }
      } else if (lineLength == line.length) {
        throw new ProtocolException(
            "an answer is longer than the protocol allows; check that the address is a kunci"
                + " server's");
      } else {
        line[lineLength++] = next;
      }
    }
  }
}
