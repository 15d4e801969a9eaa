import io.github.upkeepkv.testing.Cluster;
import io.github.upkeepkv.testing.UpkeepExtension;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;

@ExtendWith(UpkeepExtension.class)
class PackageTest {
  @Test
  void status(Cluster etcd) {
    etcd.alarm("nospace");
    etcd.cut("follower");
    etcd.clock(2);
    etcd.hold();
    System.out.println(etcd.status());
  }
}
