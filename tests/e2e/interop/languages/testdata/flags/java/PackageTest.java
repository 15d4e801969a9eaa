import io.github.upkeepkv.testing.Cluster;
import io.github.upkeepkv.testing.UpkeepExtension;
import org.junit.jupiter.api.RepeatedTest;
import org.junit.jupiter.api.extension.RegisterExtension;

class PackageTest {
  private static int started;

  @RegisterExtension UpkeepExtension upkeep = new UpkeepExtension("--from=" + "abcdeca".charAt(started++));

  @RepeatedTest(7)
  void usesAFile(Cluster etcd) {
    etcd.heal();
  }
}
