import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.github.upkeepkv.testing.Cluster;
import io.github.upkeepkv.testing.Option;
import io.github.upkeepkv.testing.UpkeepException;
import java.io.IOException;
import java.time.Duration;
import org.junit.jupiter.api.Test;

class PackageTest {
  static String call(Cluster etcd, String method) throws IOException {
    var connection = etcd.client("a").get(0).resolve("/v3/maintenance/" + method).toURL().openConnection();
    connection.setDoOutput(true);
    connection.getOutputStream().write("{}".getBytes());
    try (var response = connection.getInputStream()) {
      return new String(response.readAllBytes());
    }
  }

  @Test
  void commandsForTools() throws IOException {
    try (var etcd = Cluster.launch(Cluster.LIKE_ETCD, "--members=1")) {
      etcd.restartWith("1", "--max-txn-ops=9", "--quota-backend-bytes=7654321");
      assertTrue(call(etcd, "status").contains("7654321"));
      etcd.fail("blocked", Option.by(Duration.ofMillis(100)), Option.only("defragment"));
      call(etcd, "defragment");
      assertTrue(etcd.timeline().contains("[fault: blocked]"));
      var refusal = assertThrows(UpkeepException.class, () -> etcd.restore(Option.name("PackageTest.java")));
      assertTrue(refusal.getMessage().contains("not a complete snapshot"), refusal.getMessage());
    }
  }
}
