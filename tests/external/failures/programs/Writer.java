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
    var builder = DefaultJedisClientConfig.builder();
    var config = (timeoutMillis > 0 ? builder.timeoutMillis(timeoutMillis) : builder).build();
    try (var pool = new JedisSentinelPool("mymaster", sentinels, config, config)) {
      for (long number = 0; ; number++) {
        Thread.sleep(Long.parseLong(System.getenv("WRITER_INTERVAL_MS")));
        try (Jedis jedis = pool.getResource()) {
          jedis.rpush(System.getenv("WRITER_KEY"), Long.toString(number));
          System.out.println("ok " + number);
        } catch (JedisException error) {
          System.out.println("error: " + error);
        }
      }
    }
  }
}
