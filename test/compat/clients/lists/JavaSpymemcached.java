// The Java library spymemcached, with several servers: ../lists.ts says what it prints.
import net.spy.memcached.AddrUtil;
import net.spy.memcached.BinaryConnectionFactory;
import net.spy.memcached.MemcachedClient;

public class JavaSpymemcached {
  public static void main(String[] args) throws Exception {
    String addresses = args[0].replace(',', ' ');
    MemcachedClient client =
        args[1].equals("binary")
            ? new MemcachedClient(new BinaryConnectionFactory(), AddrUtil.getAddresses(addresses))
            : new MemcachedClient(AddrUtil.getAddresses(addresses));
    for (int n = 0; ; n++) {
      long begunMs = System.currentTimeMillis();
      String key = ProcessHandle.current().pid() + "-" + n % 100;
      boolean isDone;
      try {
        isDone = client.set(key, 0, "" + n).get() && client.get(key).equals("" + n);
      } catch (Exception error) {
        isDone = false;
      }
      long tookMs = System.currentTimeMillis() - begunMs;
      System.out.println(begunMs + " " + tookMs + " " + (isDone ? 1 : 0));
      Thread.sleep(10);
    }
  }
}
