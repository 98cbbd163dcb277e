package kunci.client;

import java.io.ByteArrayOutputStream;
import java.io.EOFException;
import java.io.IOException;
import java.net.http.HttpResponse;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.Flow;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;

/**
 * The body of a response, for one reading thread. Unlike the JDK's streams, it fails after a
 * silence or an interrupt.
 */
final class HttpBody implements HttpResponse.BodySubscriber<HttpBody>, AutoCloseable {
  /** A stream of events has a comment every 10 s. */
  private static final long SILENCE_MAX = 15 * Nanos.SECOND;

  /** A full page is smaller, even if all its text is escaped. */
  private static final int BYTES_MAX = 16 << 20;

  private final CompletableFuture<Flow.Subscription> subscription = new CompletableFuture<>();

  /** An empty item marks the end. */
  private final BlockingQueue<Optional<ByteBuffer>> arrived = new LinkedBlockingQueue<>();

  private volatile Throwable failure;
  private ByteBuffer current = ByteBuffer.allocate(0);

  String readAll() throws IOException, InterruptedException {
    return readUntil(-1);
  }

  /** Returns the next whole line. The end of the body is an error. */
  String readLine() throws IOException, InterruptedException {
    return readUntil('\n').stripTrailing();
  }

  @Override
  public void close() {
    subscription.thenAccept(Flow.Subscription::cancel);
  }

  @Override
  public CompletionStage<HttpBody> getBody() {
    return CompletableFuture.completedFuture(this);
  }

  @Override
  public void onSubscribe(Flow.Subscription given) {
    subscription.complete(given);
  }

  @Override
  public void onNext(List<ByteBuffer> buffers) {
    // One item for each request keeps the queue short.
    ByteBuffer all = ByteBuffer.allocate(buffers.stream().mapToInt(ByteBuffer::remaining).sum());
    buffers.forEach(all::put);
    arrived.add(Optional.of(all.flip()));
  }

  @Override
  public void onError(Throwable error) {
    failure = error;
    onComplete();
  }

  @Override
  public void onComplete() {
    arrived.add(Optional.empty());
  }

  private String readUntil(int end) throws IOException, InterruptedException {
    var bytes = new ByteArrayOutputStream();
    for (int next = read(); next != end; next = read()) {
      if (next < 0) {
        throw new EOFException("the stream has ended");
      }
      if (bytes.size() == BYTES_MAX) {
        throw Coding.bad("its end");
      }
      bytes.write(next);
    }
    return Coding.utf8("its text", bytes.toByteArray(), bytes.size());
  }

  private int read() throws IOException, InterruptedException {
    while (!current.hasRemaining()) {
      subscription.thenAccept(source -> source.request(1));
      Optional<ByteBuffer> next = arrived.poll(SILENCE_MAX, TimeUnit.NANOSECONDS);
      if (next == null) {
        throw new IOException("the node was silent for " + Nanos.text(SILENCE_MAX));
      }
      if (next.isEmpty()) {
        if (failure != null) {
          throw new IOException(Errors.words(failure), failure);
        }
        return -1;
      }
      current = next.get();
    }
    return Byte.toUnsignedInt(current.get());
  }
}
