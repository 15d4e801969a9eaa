import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.github.upkeepkv.testing.Cluster;
import io.github.upkeepkv.testing.Option;
import io.github.upkeepkv.testing.UpkeepException;
import io.github.upkeepkv.testing.UpkeepExtension;
import java.io.IOException;
import java.net.URI;
import java.net.URLConnection;
import java.nio.file.Files;
import java.time.Duration;
import java.util.List;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;

/** The tests whose names contain "fails" fail on purpose. */
class PackageTest {
  @RegisterExtension static UpkeepExtension upkeep = new UpkeepExtension(Cluster.LIKE_ETCD);

  static void put(List<URI> endpoints, String value) throws IOException {
    URLConnection connection = endpoints.get(0).resolve("/v3/kv/put").toURL().openConnection();
    connection.setDoOutput(true);
    connection.getOutputStream().write(("{\"key\":\"YSZi\",\"value\":\"" + value + "\"}").getBytes()); // the key a&b
    connection.getInputStream().close();
  }

  @Test
  void failsOnItsOwn(Cluster etcd) {
    etcd.kill("leader");
    assertEquals(1, 2);
  }

  @Test
  void failsByExpectation(Cluster etcd) throws IOException {
    put(etcd.client("a"), "MQ==");
    etcd.expect("a&b");
    put(etcd.client("a"), "Mg==");
  }

  @Test
  void passes(Cluster etcd) {
    Cluster.Status before = etcd.status();
    assertEquals(List.of("serving", "serving", "serving"), before.members().stream().map(Cluster.Member::state).toList());
    etcd.advance(Duration.ofMinutes(2));
    assertTrue(Duration.between(before.time(), etcd.status().time()).toSeconds() >= 120);
    var refusal = assertThrows(UpkeepException.class, () -> etcd.crashOwner("é\\"));
    assertTrue(refusal.getMessage().startsWith("there is no key \"é\\\\\""), refusal.getMessage());
    assertTrue(etcd.fail("late", Option.by(Duration.ofSeconds(1)), Option.share(0.5)).contains("50%"));
    assertTrue(assertThrows(UpkeepException.class, etcd::check).getMessage().contains("no request has suffered it"));
    etcd.client("d");
    assertTrue(etcd.disconnect("d").contains("refused until heal"));
    etcd.defrag(Option.by(Duration.ofSeconds(1))); // needs LIKE_ETCD
  }

  @Test
  void passesWithFlags() {
    assertThrows(UpkeepException.class, () -> Cluster.launch("--members=0"));
    try (var etcd = Cluster.launch("--members=1", "--tls")) {
      assertEquals("https", etcd.sharedEndpoints().get(0).getScheme());
      assertTrue(Files.exists(etcd.tls().orElseThrow().ca()));
      etcd.fail("hang");
      assertTrue(assertThrows(UpkeepException.class, etcd::close).getMessage().contains("no request has suffered it"));
    }
  }
}
