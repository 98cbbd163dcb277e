import io.lettuce.core.RedisClient;
import io.lettuce.core.ScriptOutputType;
import io.lettuce.core.SetArgs;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Scanner;
import redis.clients.jedis.JedisSentinelPool;
import redis.clients.jedis.params.SetParams;

/** Two clients of Jedis, Lettuce or Redisson that find their node through Sentinel. conftest.py describes the orders. */
interface Actor {
  String EXPIRE = "return redis.call('get', KEYS[1]) == ARGV[1] and redis.call('pexpire', KEYS[1], ARGV[2]) or 0";
  long TTL_MS = 300_000;

  /** Only Redisson has several kinds of locks. */
  boolean obey(String verb, String name, String kind) throws Exception;

  static void main(String[] arguments) {
    var clients = List.of(connect(arguments, "first"), connect(arguments, "second"));
    for (var input = new Scanner(System.in); input.hasNextLine(); ) {
      String[] words = (input.nextLine() + " plain").split(" ");
      try {
        System.out.println(clients.get(Integer.parseInt(words[0])).obey(words[1], words[2], words[3]));
      } catch (Exception error) {
        System.out.println(error.toString().replace('\n', ' '));
      }
    }
    System.exit(0);
  }

  private static Actor connect(String[] arguments, String value) {
    String addresses = arguments[1];
    String master = arguments[2];
    String token = arguments[3].isEmpty() ? null : arguments[3];
    if (arguments[0].equals("redisson")) {
      return new RedissonActor(addresses, master, token);
    }
    if (arguments[0].equals("jedis")) {
      var pool = new JedisSentinelPool(master, new LinkedHashSet<>(List.of(addresses.split(","))), token);
      return (verb, name, kind) -> {
        try (var jedis = pool.getResource()) {
          return verb.equals("try")
              ? jedis.set(name, value, SetParams.setParams().nx().px(TTL_MS)) != null
              : jedis.eval(EXPIRE, 1, name, value, ttlAfter(verb)).equals(1L);
        }
      };
    }
    var lettuce = RedisClient.create("redis-sentinel://" + (token == null ? "" : token + "@") + addresses + "#" + master).connect().sync();
    return (verb, name, kind) -> verb.equals("try")
        ? lettuce.set(name, value, SetArgs.Builder.nx().px(TTL_MS)) != null
        : lettuce.<Boolean>eval(EXPIRE, ScriptOutputType.BOOLEAN, new String[] {name}, value, ttlAfter(verb));
  }

  private static String ttlAfter(String verb) {
    return Long.toString(verb.equals("renew") ? TTL_MS : 0);
  }
}
