"""Calls a member with gRPC's C core, on which the clients of Python, Ruby, PHP and C++ are built. Messages are encoded by hand."""
import queue
import sys

import grpc


def field(number, data):
    size, length = len(data), b""
    while size >= 0x80:
        size, length = size >> 7, length + bytes([size & 0x7F | 0x80])
    return bytes([number << 3 | 2]) + length + bytes([size]) + data


def code_of(call, *args, **options):
    try:
        call(*args, **options)
    except grpc.RpcError as error:
        return error.code()


channel = grpc.insecure_channel(sys.argv[1], options=[("grpc.enable_http_proxy", 0)])
put, get = (channel.unary_unary("/etcdserverpb.KV/" + name) for name in ("Put", "Range"))

requests = queue.Queue()
requests.put(field(1, field(1, b"python")))
events = channel.stream_stream("/etcdserverpb.Watch/Watch")(iter(requests.get, None))
next(events)
for size in 1, 70_000, 1_000_000:
    for compression in grpc.Compression.NoCompression, grpc.Compression.Gzip:
        value = bytes([size % 251]) * size
        put(field(1, b"python") + field(2, value), compression=compression, timeout=60, metadata=[("a-bin", b"\xff" * 30_000)])
        assert value in get(field(1, b"python"), compression=compression)
        assert value in next(events)
events.cancel()
requests.put(None)

for call in [put.future(field(1, b"%d" % i)) for i in range(1000)]:
    call.result()
assert code_of(put, b"") == grpc.StatusCode.INVALID_ARGUMENT
assert code_of(put, field(1, b"k" * 3_000_000)) == grpc.StatusCode.RESOURCE_EXHAUSTED
assert code_of(channel.unary_unary("/etcdserverpb.KV/Other"), b"") == grpc.StatusCode.UNIMPLEMENTED
print("ok")
