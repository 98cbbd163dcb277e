package kunci.client;

import java.io.IOException;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.StandardSocketOptions;
import java.nio.channels.SelectionKey;
import java.nio.channels.SocketChannel;
import java.nio.channels.UnsupportedAddressTypeException;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Deque;
import java.util.List;
import java.util.function.Consumer;

/**
 * Connects to the first of a name's addresses that answers. It starts one try after another without
 * giving up the earlier ones. It belongs to the loop.
 */
final class Dial {
  static final long CONNECT_WITHIN = Nanos.SECOND;
  private static final long STAGGER_MAX = 250 * Nanos.MILLI;

  private final Loop loop;
  private final Deque<InetSocketAddress> untried;
  private final Consumer<SocketChannel> onConnected;
  private final Consumer<String> onFailure;
  private final List<SocketChannel> trying = new ArrayList<>();
  private final long stagger;
  private final Loop.Timer next;

  Dial(
      Loop loop,
      List<InetSocketAddress> addresses,
      Consumer<SocketChannel> onConnected,
      Consumer<String> onFailure) {
    this.loop = loop;
    this.untried = new ArrayDeque<>(addresses);
    this.onConnected = onConnected;
    this.onFailure = onFailure;
    stagger = Math.min(STAGGER_MAX, CONNECT_WITHIN / addresses.size());
    next = loop.timer(this::tryNext);
  }

  /** Looks a name up, which blocks, and returns its addresses with IPv6 and IPv4 in turn. */
  static List<InetSocketAddress> lookUp(Endpoint endpoint) throws IOException {
    List<InetAddress> found = NameLookup.addressesOf(endpoint.host());
    Deque<InetAddress> preferred = new ArrayDeque<>();
    Deque<InetAddress> others = new ArrayDeque<>();
    for (InetAddress address : found) {
      (address.getClass() == found.get(0).getClass() ? preferred : others).add(address);
    }
    List<InetSocketAddress> ordered = new ArrayList<>();
    for (int i = 0; i < found.size(); i++) {
      boolean isPreferred = others.isEmpty() || (i % 2 == 0 && !preferred.isEmpty());
      ordered.add(
          new InetSocketAddress((isPreferred ? preferred : others).remove(), endpoint.port()));
    }
    return ordered;
  }

  void tryNext() {
    InetSocketAddress address = untried.remove();
    if (untried.isEmpty()) {
      next.cancel();
    } else {
      next.ringAfter(stagger);
    }
    try {
      SocketChannel channel = SocketChannel.open();
      trying.add(channel);
      connect(channel, address);
    } catch (IOException e) {
      failed(e);
    }
  }

  void cancel() {
    next.cancel();
    trying.forEach(Loop::closeQuietly);
    trying.clear();
  }

  /** Starts the connection, or goes on with it. */
  private void connect(SocketChannel channel, InetSocketAddress address) {
    try {
      if (!channel.isConnectionPending()) {
        channel.configureBlocking(false);
        channel.setOption(StandardSocketOptions.TCP_NODELAY, true);
        channel.connect(address);
      }
      if (!channel.finishConnect()) {
        loop.watch(channel, SelectionKey.OP_CONNECT, () -> connect(channel, address));
        return;
      }
    } catch (IOException | UnsupportedAddressTypeException e) {
      trying.remove(channel);
      Loop.closeQuietly(channel);
      failed(e);
      return;
    }
    trying.remove(channel);
    cancel();
    onConnected.accept(channel);
  }

  private void failed(Exception error) {
    if (!untried.isEmpty()) {
      tryNext();
    } else if (trying.isEmpty()) {
      onFailure.accept(Errors.words(error));
    }
  }
}
