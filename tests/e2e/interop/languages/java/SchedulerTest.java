import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import io.etcd.jetcd.Watch;
import io.etcd.jetcd.common.exception.CompactedException;
import io.etcd.jetcd.op.Cmp;
import io.etcd.jetcd.op.CmpTarget;
import io.etcd.jetcd.op.Op;
import io.etcd.jetcd.options.PutOption;
import io.etcd.jetcd.options.WatchOption;
import java.io.BufferedReader;
import java.io.IOException;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse.BodyHandlers;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

class SchedulerTest {
  /** Runs on several machines, of which one at a time leads. */
  record Scheduler(Client client, String name) {
    static final ByteSequence LEADER = bytes("scheduler/leader");

    /** Tries to become the leader, and reports whether this instance leads. */
    boolean lead() throws Exception {
      long lease = client.getLeaseClient().grant(60).get().getID();
      var put = Op.put(LEADER, bytes(name), PutOption.builder().withLeaseId(lease).build());
      var free = new Cmp(LEADER, Cmp.Op.EQUAL, CmpTarget.createRevision(0));
      if (client.getKVClient().txn().If(free).Then(put).commit().get().isSucceeded()) {
        return true;
      }
      client.getLeaseClient().revoke(lease).get();
      var leader = client.getKVClient().get(LEADER).get().getKvs();
      return !leader.isEmpty() && leader.get(0).getValue().equals(bytes(name));
    }
  }

  static Process cluster;
  static String control;
  static Client client;

  @BeforeAll
  static void start() throws Exception {
    cluster = new ProcessBuilder("upkeep", "local", "--virtual", "--json")
        .redirectError(ProcessBuilder.Redirect.INHERIT).start();
    BufferedReader output = cluster.inputReader();
    String addresses = output.readLine();
    control = find("\"control\":\"([^\"]+)\"", addresses);
    String[] endpoints = find("\"endpoints\":\\[([^]]+)\\]", addresses).replace("\"", "").split(",");
    for (int i = 0; i < endpoints.length; i++) {
      endpoints[i] = "http://" + endpoints[i];
    }
    client = Client.builder().endpoints(endpoints).build();
  }

  @BeforeEach
  void reset() throws Exception {
    post("/reset");
  }

  @AfterAll
  static void stop() throws Exception {
    client.close();
    cluster.getOutputStream().close();
    cluster.waitFor();
  }

  @Test
  void anotherInstanceLeadsAfterACrash() throws Exception {
    var a = new Scheduler(client, "a");
    var b = new Scheduler(client, "b");
    assertTrue(a.lead());
    assertFalse(b.lead());
    post("/advance?by=2m"); // a does not renew its lease
    assertTrue(b.lead());
  }

  @Test
  void theLeaderKeepsLeadingDuringAFailover() throws Exception {
    var a = new Scheduler(client, "a");
    assertTrue(a.lead());
    post("/kill/1");
    post("/advance?until=leader");
    assertFalse(new Scheduler(client, "b").lead());
    assertTrue(a.lead());
    post("/start/1");
  }

  @Test
  void aWatchReportsACompaction() throws Exception {
    long first = put("interval", "10s");
    put("interval", "20s");
    put("interval", "30s");
    post("/compact");
    BlockingQueue<Object> received = new LinkedBlockingQueue<>();
    var since = WatchOption.builder().withRevision(first + 1).build();
    try (Watch.Watcher watcher = client.getWatchClient().watch(
        bytes("interval"), since, response -> received.add(response), error -> received.add(error))) {
      var error = (CompactedException) received.poll(10, TimeUnit.SECONDS);
      assertEquals(first + 2, error.getCompactedRevision()); // read the current value, and watch from here
    }
  }

  static long put(String key, String value) throws Exception {
    return client.getKVClient().put(bytes(key), bytes(value)).get().getHeader().getRevision();
  }

  static void post(String command) throws IOException, InterruptedException {
    var request = HttpRequest.newBuilder(URI.create(control + command)).POST(HttpRequest.BodyPublishers.noBody()).build();
    var response = HttpClient.newHttpClient().send(request, BodyHandlers.ofString());
    assertEquals(200, response.statusCode(), response.body());
  }

  static ByteSequence bytes(String text) {
    return ByteSequence.from(text, UTF_8);
  }

  static String find(String pattern, String text) {
    Matcher matcher = Pattern.compile(pattern).matcher(text);
    assertTrue(matcher.find(), text);
    return matcher.group(1);
  }
}
