import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static java.util.concurrent.TimeUnit.SECONDS;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import io.etcd.jetcd.Election;
import io.etcd.jetcd.election.LeaderResponse;
import io.etcd.jetcd.election.NoLeaderException;
import io.etcd.jetcd.op.Cmp;
import io.etcd.jetcd.op.CmpTarget;
import io.etcd.jetcd.op.Op;
import io.etcd.jetcd.options.GetOption;
import io.etcd.jetcd.options.LeaseOption;
import io.etcd.jetcd.options.PutOption;
import io.etcd.jetcd.support.Observers;
import java.util.List;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeoutException;
import org.junit.jupiter.api.Test;

/** jetcd: its lock and election services, and the leases under them. */
class JetcdLocks {
  private static final Client CLIENT = connect();

  private final ByteSequence name = bytes(Ground.fresh("jetcd"));

  private static Client connect() {
    return Client.builder().endpoints("http://" + Ground.HOST + ":" + Ground.PORT).build();
  }

  private static ByteSequence bytes(String text) {
    return ByteSequence.from(text, UTF_8);
  }

  private static long grant(long seconds) throws Exception {
    return CLIENT.getLeaseClient().grant(seconds).get().getID();
  }

  private static long createRevision(ByteSequence key) throws Exception {
    return CLIENT.getKVClient().get(key).get().getKvs().get(0).getCreateRevision();
  }

  private long queued() throws Exception {
    return CLIENT.getKVClient().get(name, GetOption.builder().isPrefix(true).withCountOnly(true).build()).get().getCount();
  }

  @Test
  void aLockIsHandedOverWithAGreaterRevision() throws Exception {
    var locks = CLIENT.getLockClient();
    var first = locks.lock(name, grant(60)).get().getKey();
    long before = createRevision(first);
    var waiter = locks.lock(name, grant(60));
    assertThrows(TimeoutException.class, () -> waiter.get(500, MILLISECONDS));
    locks.unlock(first).get();
    assertTrue(createRevision(waiter.get().getKey()) > before);
    locks.unlock(waiter.get().getKey()).get();
    assertEquals(0, queued());
  }

  @Test
  void waitersAreServedInOrder() throws Exception {
    var locks = CLIENT.getLockClient();
    var first = locks.lock(name, grant(60)).get();
    var second = locks.lock(name, grant(60));
    Ground.until("the second queues", () -> queued() == 2);
    var third = locks.lock(name, grant(60));
    Ground.until("the third queues", () -> queued() == 3);
    locks.unlock(first.getKey()).get();
    second.get();
    assertFalse(third.isDone());
    locks.unlock(second.get().getKey()).get();
    locks.unlock(third.get().getKey()).get();
  }

  @Test
  void aLockPassesOnWhenItsLeaseEnds() throws Exception {
    var locks = CLIENT.getLockClient();
    locks.lock(name, grant(3)).get();
    var key = locks.lock(name, grant(60)).get().getKey();
    assertEquals(1, queued());
    locks.unlock(key).get();
  }

  @Test
  void aLockWithAnUnknownLeaseIsRefused() {
    var refused = assertThrows(ExecutionException.class, () -> CLIENT.getLockClient().lock(name, 123_456).get());
    assertTrue(refused.getMessage().contains("requested lease not found"), refused.getMessage());
  }

  @Test
  void aLockGuardsATransaction() throws Exception {
    long lease = grant(60);
    var key = CLIENT.getLockClient().lock(name, lease).get().getKey();
    var isMine = new Cmp(key, Cmp.Op.EQUAL, CmpTarget.createRevision(createRevision(key)));
    var write = Op.put(bytes(Ground.fresh("guarded")), bytes("value"), PutOption.builder().withLeaseId(lease).build());
    assertTrue(CLIENT.getKVClient().txn().If(isMine).Then(write).commit().get().isSucceeded());
    CLIENT.getLockClient().unlock(key).get();
    assertFalse(CLIENT.getKVClient().txn().If(isMine).Then(write).commit().get().isSucceeded());
  }

  @Test
  void aLeaseNamesItsKeysAndTakesThemAlong() throws Exception {
    var leases = CLIENT.getLeaseClient();
    long lease = grant(60);
    var key = CLIENT.getLockClient().lock(name, lease).get().getKey();
    assertEquals(60, leases.keepAliveOnce(lease).get().getTTL());
    var found = leases.timeToLive(lease, LeaseOption.builder().withAttachedKeys().build()).get();
    assertEquals(60, found.getGrantedTTL());
    assertEquals(List.of(key), found.getKeys());
    leases.revoke(lease).get();
    assertEquals(0, queued());
    assertEquals(-1, leases.timeToLive(lease, LeaseOption.DEFAULT).get().getTTL());
  }

  @Test
  void aLeaseThatIsKeptAliveOutlivesItsTime() throws Exception {
    long lease = grant(4);
    try (var alive = CLIENT.getLeaseClient().keepAlive(lease, Observers.observer(answer -> {}))) {
      CLIENT.getLockClient().lock(name, lease).get();
      Thread.sleep(5500);
      assertEquals(1, queued());
    }
    Ground.until("the lease ends", () -> queued() == 0);
  }

  @Test
  void aLockIsHeldForThreeTtlsWhileARivalWaits() throws Exception {
    long lease = grant(3);
    try (var alive = CLIENT.getLeaseClient().keepAlive(lease, Observers.observer(answer -> {}));
        var rival = connect()) {
      var key = CLIENT.getLockClient().lock(name, lease).get().getKey();
      var waiter = rival.getLockClient().lock(name, grant(60));
      assertThrows(TimeoutException.class, () -> waiter.get(9, SECONDS));
      assertEquals(2, queued());
      CLIENT.getLockClient().unlock(key).get();
      rival.getLockClient().unlock(waiter.get().getKey()).get();
    }
  }

  @Test
  void anElectionWithoutCandidatesHasNoLeader() {
    var refused = assertThrows(ExecutionException.class, () -> CLIENT.getElectionClient().leader(name).get());
    assertInstanceOf(NoLeaderException.class, refused.getCause());
  }

  @Test
  void leadershipIsObservedProclaimedAndPassedOn() throws Exception {
    var elections = CLIENT.getElectionClient();
    var first = elections.campaign(name, grant(60), bytes("one")).get().getLeader();
    var seen = new LinkedBlockingQueue<String>();
    elections.observe(
        name,
        new Election.Listener() {
          public void onNext(LeaderResponse leader) {
            seen.add(leader.getKv().getValue().toString(UTF_8));
          }

          public void onError(Throwable error) {
            seen.add(error.toString());
          }

          public void onCompleted() {}
        });
    assertEquals("one", seen.poll(20, SECONDS));
    var second = elections.campaign(name, grant(60), bytes("two"));
    Ground.until("the second queues", () -> queued() == 2);
    elections.proclaim(first, bytes("one again")).get();
    assertEquals("one again", seen.poll(20, SECONDS));
    assertFalse(second.isDone());
    elections.resign(first).get();
    assertTrue(second.get().getLeader().getRevision() > first.getRevision());
    assertEquals("two", seen.poll(20, SECONDS));
    assertEquals(bytes("two"), elections.leader(name).get().getKv().getValue());
    elections.resign(second.get().getLeader()).get();
  }
}
