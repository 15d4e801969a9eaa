import io.grpc.*;
import io.grpc.netty.NettyChannelBuilder;
import io.grpc.stub.ClientCalls;
import java.io.*;
import java.net.*;
import java.nio.charset.StandardCharsets;
import java.util.*;
import java.util.concurrent.*;

/** Calls a member with grpc-java and Netty, on which jetcd is built. Messages are encoded by hand, as strings with one byte per character. */
public class Client {
    static Channel channel;

    static final MethodDescriptor.Marshaller<String> BYTES = new MethodDescriptor.Marshaller<>() {
        public InputStream stream(String message) {
            return new ByteArrayInputStream(message.getBytes(StandardCharsets.ISO_8859_1));
        }

        public String parse(InputStream in) {
            try {
                return new String(in.readAllBytes(), StandardCharsets.ISO_8859_1);
            } catch (IOException e) {
                throw new UncheckedIOException(e);
            }
        }
    };

    static String field(int number, String data) {
        StringBuilder encoded = new StringBuilder().append((char) (number << 3 | 2));
        int size = data.length();
        for (; size >= 0x80; size >>= 7) {
            encoded.append((char) (size & 0x7F | 0x80));
        }
        return encoded.append((char) size).append(data).toString();
    }

    static ClientCall<String, String> call(String method, String compression) {
        var descriptor = MethodDescriptor.newBuilder(BYTES, BYTES).setType(MethodDescriptor.MethodType.UNKNOWN);
        return channel.newCall(descriptor.setFullMethodName("etcdserverpb." + method).build(),
                CallOptions.DEFAULT.withCompression(compression).withDeadlineAfter(60, TimeUnit.SECONDS));
    }

    static Status.Code codeOf(String method, String request) {
        try {
            ClientCalls.blockingUnaryCall(call(method, null), request);
            return Status.Code.OK;
        } catch (StatusRuntimeException e) {
            return e.getStatus().getCode();
        }
    }

    public static void main(String[] args) throws Exception {
        URI member = URI.create("http://" + args[0]);
        channel = NettyChannelBuilder.forAddress(new InetSocketAddress(member.getHost(), member.getPort())).usePlaintext().build();
        Iterator<String> events = ClientCalls.blockingServerStreamingCall(call("Watch/Watch", null), field(1, field(1, "java")));
        events.next();
        for (int size : new int[] {1, 70_000, 1_000_000}) {
            for (String compression : new String[] {null, "gzip"}) {
                String value = "~".repeat(size);
                ClientCalls.blockingUnaryCall(call("KV/Put", compression), field(1, "java") + field(2, value));
                assert ClientCalls.blockingUnaryCall(call("KV/Range", compression), field(1, "java")).contains(value);
                assert events.next().contains(value);
            }
        }
        List<Future<String>> puts = new ArrayList<>();
        for (int i = 0; i < 1000; i++) {
            puts.add(ClientCalls.futureUnaryCall(call("KV/Put", null), field(1, "" + i)));
        }
        for (Future<String> put : puts) {
            put.get();
        }
        assert codeOf("KV/Put", "") == Status.Code.INVALID_ARGUMENT;
        assert codeOf("KV/Put", field(1, "k".repeat(3_000_000))) == Status.Code.RESOURCE_EXHAUSTED;
        assert codeOf("KV/Other", "") == Status.Code.UNIMPLEMENTED;
        System.out.println("ok");
        System.exit(0);
    }
}
