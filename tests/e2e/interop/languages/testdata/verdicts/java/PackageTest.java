import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.DynamicTest.dynamicTest;

import io.github.upkeepkv.testing.Cluster;
import io.github.upkeepkv.testing.UpkeepExtension;
import java.io.IOException;
import java.io.InputStream;
import java.net.URLConnection;
import java.util.List;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.MethodOrderer;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestFactory;
import org.junit.jupiter.api.TestMethodOrder;
import org.junit.jupiter.api.extension.ExtendWith;

/** The tests whose names contain "fails" fail on purpose. */
@ExtendWith(UpkeepExtension.class)
@TestMethodOrder(MethodOrderer.MethodName.class)
class PackageTest {
  static String post(Cluster etcd, String path, String body) throws IOException {
    URLConnection connection = etcd.client("a").get(0).resolve("/v3/" + path).toURL().openConnection();
    connection.setDoOutput(true);
    connection.getOutputStream().write(body.replace('\'', '"').getBytes());
    try (InputStream response = connection.getInputStream()) {
      return new String(response.readAllBytes());
    }
  }

  @TestFactory
  List<DynamicTest> failsAfterASubtest(Cluster etcd) throws IOException {
    post(etcd, "kv/put", "{'key':'aw==','value':'MQ=='}"); // the key k
    etcd.expect("k");
    return List.of(
        dynamicTest("unrelated", () -> {}),
        dynamicTest("put", () -> post(etcd, "kv/put", "{'key':'aw==','value':'Mg=='}")));
  }

  @Test
  void failsByClosing(Cluster etcd) {
    etcd.fail("hang");
    etcd.close();
  }

  @Test
  void passesAndCloses(Cluster etcd) {
    etcd.clock(0);
    etcd.close();
  }

  @Test
  void passesByPolling(Cluster etcd) throws IOException, InterruptedException {
    assertEquals(1, etcd.status().speed());
    post(etcd, "lease/grant", "{'ID':7,'TTL':3}");
    post(etcd, "kv/put", "{'key':'aw==','lease':7}");
    while (post(etcd, "kv/range", "{'key':'aw=='}").contains("kvs")) {
      Thread.sleep(100);
    }
  }
}
