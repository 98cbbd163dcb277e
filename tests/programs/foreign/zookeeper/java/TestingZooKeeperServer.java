package org.apache.curator.test;

import java.io.Closeable;
import java.io.File;
import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.util.ArrayList;
import java.util.List;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.retry.RetryOneTime;

/**
 * Takes the place of the class with which Curator's tests start a ZooKeeper, and relays to the server under test. Stopping it cuts
 * the connections. Starting it with a new data directory deletes all nodes.
 */
public final class TestingZooKeeperServer implements Closeable {
  private static final String HOST = System.getenv("FOREIGN_HOST");
  private static final int PORT = Integer.parseInt(System.getenv("FOREIGN_PORT"));

  private final InstanceSpec spec;
  private final List<Socket> sockets = new ArrayList<>();
  private ServerSocket listener;
  private Thread acceptor;

  public TestingZooKeeperServer(QuorumConfigBuilder config) {
    this(config, 0);
  }

  public TestingZooKeeperServer(QuorumConfigBuilder config, int index) {
    spec = config.getInstanceSpec(index);
    config.close();
  }

  public InstanceSpec getInstanceSpec() {
    return spec;
  }

  public synchronized int getLocalPort() {
    return listener == null ? spec.getPort() : listener.getLocalPort();
  }

  public synchronized void start() throws Exception {
    if (listener != null && !listener.isClosed()) return;
    if (new File(spec.getDataDirectory(), "used").mkdirs()) deleteAllNodes();
    listener = new ServerSocket(getLocalPort(), 1024, InetAddress.getLoopbackAddress());
    acceptor = inBackground(this::accept);
  }

  public synchronized void stop() throws IOException {
    if (listener == null) return;
    listener.close();
    // Not join(): some tests stop the server from an interrupted thread.
    while (acceptor.isAlive()) Thread.yield();
    for (Socket socket : sockets) socket.close();
  }

  public void kill() throws IOException {
    stop();
  }

  public void restart() throws Exception {
    stop();
    start();
  }

  @Override
  public void close() throws IOException {
    stop();
    if (spec.deleteDataDirectoryOnClose() && spec.getDataDirectory().exists()) DirectoryUtils.deleteRecursively(spec.getDataDirectory());
  }

  private void accept() {
    try {
      while (true) {
        Socket client = listener.accept();
        Socket server = new Socket(HOST, PORT);
        sockets.addAll(List.of(client, server));
        inBackground(() -> relay(client, server));
        inBackground(() -> relay(server, client));
      }
    } catch (IOException error) {
      if (!listener.isClosed()) error.printStackTrace();
    }
  }

  private static void relay(Socket from, Socket to) {
    try (from; to) {
      to.setTcpNoDelay(true);
      from.getInputStream().transferTo(to.getOutputStream());
    } catch (IOException expected) {
      // One side has closed the connection.
    }
  }

  private static Thread inBackground(Runnable work) {
    var thread = new Thread(work);
    thread.start();
    return thread;
  }

  private static void deleteAllNodes() throws Exception {
    try (var client = CuratorFrameworkFactory.newClient(HOST + ":" + PORT, new RetryOneTime(100))) {
      client.start();
      for (String name : client.getChildren().forPath("/")) {
        if (!name.equals("zookeeper")) client.delete().quietly().deletingChildrenIfNeeded().forPath("/" + name);
      }
    }
  }
}
