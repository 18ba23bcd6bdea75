import com.google.gson.JsonElement;
import com.google.gson.JsonObject;
import com.google.gson.JsonParser;
import java.util.LinkedHashSet;
import java.util.Set;
import redis.clients.jedis.DefaultJedisClientConfig;
import redis.clients.jedis.HostAndPort;
import redis.clients.jedis.Jedis;
import redis.clients.jedis.JedisSentinelPool;
import redis.clients.jedis.exceptions.JedisException;

/** Writes with Jedis until it is killed. workload.py gives it its settings as JSON. */
final class Writer {
  private Writer() {}

  public static void main(String[] arguments) throws InterruptedException {
    JsonObject task = JsonParser.parseString(arguments[0]).getAsJsonObject();
    Set<HostAndPort> sentinels = new LinkedHashSet<>();
    for (JsonElement element : task.getAsJsonArray("servers")) {
      JsonObject it = element.getAsJsonObject();
      sentinels.add(new HostAndPort(it.get("host").getAsString(), it.get("port").getAsInt()));
    }
    int timeoutMillis = task.get("timeout_ms").getAsInt();
    var config = DefaultJedisClientConfig.builder().timeoutMillis(timeoutMillis).build();
    try (var pool = new JedisSentinelPool("mymaster", sentinels, config, config)) {
      while (true) {
        Thread.sleep(500);
        try (Jedis jedis = pool.getResource()) {
          jedis.set("java", "x");
          System.out.println("ok");
        } catch (JedisException error) {
          System.out.println(error);
        }
      }
    }
  }
}
