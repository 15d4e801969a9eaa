import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.BufferedReader;
import java.io.IOException;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpRequest.BodyPublishers;
import java.net.http.HttpResponse;
import java.net.http.HttpResponse.BodyHandlers;
import java.util.Base64;
import java.util.Iterator;
import java.util.List;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Stream;

/** The tests of a scheduler, of which one instance at a time leads. They need only the JDK: java PlainSchedulerTest.java */
class PlainSchedulerTest {
  static final HttpClient HTTP = HttpClient.newHttpClient();

  /** A client for etcd's JSON API, which tries one endpoint after another. */
  record Store(List<String> endpoints) {
    <T> HttpResponse<T> open(String path, String body, HttpResponse.BodyHandler<T> handler) throws Exception {
      IOException failure = null;
      for (String endpoint : endpoints) {
        try {
          var response = post("http://" + endpoint + path, body, handler);
          if (response.statusCode() == 200) {
            return response;
          }
          failure = new IOException(path + ": status " + response.statusCode());
        } catch (IOException e) { // the member is down
          failure = e;
        }
      }
      throw failure;
    }

    String call(String path, String body) throws Exception {
      return open(path, body, BodyHandlers.ofString()).body();
    }

    long put(String key, String value) throws Exception {
      String response = call("/v3/kv/put", "{\"key\":\"%s\",\"value\":\"%s\"}".formatted(encode(key), encode(value)));
      return Long.parseLong(find("\"revision\":\"(\\d+)\"", response));
    }
  }

  record Scheduler(Store store, String name) {
    /** Tries to become the leader, and reports whether this instance leads. */
    boolean lead() throws Exception {
      String lease = find("\"ID\":\"(-?\\d+)\"", store.call("/v3/lease/grant", "{\"TTL\":60}"));
      String result = store.call("/v3/kv/txn", """
          {"compare":[{"key":"%1$s","target":"CREATE","create_revision":0}],
           "success":[{"request_put":{"key":"%1$s","value":"%2$s","lease":"%3$s"}}],
           "failure":[{"request_range":{"key":"%1$s"}}]}""".formatted(encode("scheduler/leader"), encode(name), lease));
      if (result.contains("\"succeeded\":true")) {
        return true;
      }
      store.call("/v3/lease/revoke", "{\"ID\":\"" + lease + "\"}");
      return find("\"value\":\"([^\"]*)\"", result).equals(encode(name));
    }
  }

  public static void main(String[] args) throws Exception {
    String command = System.getenv().getOrDefault("CLUSTER", "upkeep local --virtual --json");
    Process cluster = new ProcessBuilder(command.split(" ")).redirectError(ProcessBuilder.Redirect.INHERIT).start();
    BufferedReader output = cluster.inputReader();
    String addresses = output.readLine();
    String control = find("\"control\":\"([^\"]+)\"", addresses);
    var store = new Store(List.of(find("\"endpoints\":\\[([^]]+)\\]", addresses).replace("\"", "").split(",")));
    boolean virtual = HTTP.send(HttpRequest.newBuilder(URI.create(control + "/status")).build(), BodyHandlers.ofString())
        .body().contains("\"time\":");
    try {
      if (virtual) {
        anotherInstanceLeadsAfterACrash(store, control);
        control(control, "/reset");
      }
      theLeaderKeepsLeadingDuringAFailover(store, control);
      aWatchReportsACompaction(store);
      System.out.println("passed");
    } finally {
      cluster.getOutputStream().close(); // ends the cluster
      cluster.waitFor();
    }
  }

  static void anotherInstanceLeadsAfterACrash(Store store, String control) throws Exception {
    var a = new Scheduler(store, "a");
    var b = new Scheduler(store, "b");
    check(a.lead(), "a leads");
    check(!b.lead(), "b does not lead");
    control(control, "/advance?by=2m"); // a does not renew its lease
    check(b.lead(), "b leads after a crash of a");
  }

  static void theLeaderKeepsLeadingDuringAFailover(Store store, String control) throws Exception {
    var c = new Scheduler(store, "c");
    check(c.lead(), "c leads");
    control(control, "/kill/1");
    control(control, "/advance?until=leader");
    check(!new Scheduler(store, "d").lead(), "d does not lead");
    check(c.lead(), "c still leads");
    control(control, "/start/1");
  }

  static void aWatchReportsACompaction(Store store) throws Exception {
    long first = store.put("interval", "10s");
    store.put("interval", "20s");
    long last = store.put("interval", "30s");
    store.call("/v3/kv/compaction", "{\"revision\":" + last + "}");
    check(watch(store, first + 1).next().contains("\"compact_revision\":\"" + last + "\""), "the watch is refused");
    check(watch(store, last).next().contains(encode("30s")), "the watch continues with the current value");
  }

  /** Returns the messages of a watch, without the one that confirms it. */
  static Iterator<String> watch(Store store, long revision) throws Exception {
    String request = "{\"create_request\":{\"key\":\"%s\",\"start_revision\":%d}}".formatted(encode("interval"), revision);
    Stream<String> lines = store.open("/v3/watch", request, BodyHandlers.ofLines()).body();
    return lines.filter(line -> line.contains("\"events\"") || line.contains("\"canceled\":true")).iterator();
  }

  static void control(String control, String command) throws Exception {
    var response = post(control + command, "", BodyHandlers.ofString());
    check(response.statusCode() == 200, response.body());
  }

  static <T> HttpResponse<T> post(String url, String body, HttpResponse.BodyHandler<T> handler) throws IOException, InterruptedException {
    return HTTP.send(HttpRequest.newBuilder(URI.create(url)).POST(BodyPublishers.ofString(body)).build(), handler);
  }

  static void check(boolean holds, String what) {
    if (!holds) {
      throw new AssertionError(what);
    }
  }

  static String encode(String text) {
    return Base64.getEncoder().encodeToString(text.getBytes(UTF_8));
  }

  static String find(String pattern, String text) {
    Matcher matcher = Pattern.compile(pattern).matcher(text);
    check(matcher.find(), text);
    return matcher.group(1);
  }
}
