version: v2
plugins:
  - local: ["go", "tool", "-modfile=proto/tools/go.mod", "protoc-gen-go"]
    out: .
    opt: module=github.com/upkeep-kv/upkeep
  - local: ["go", "tool", "-modfile=proto/tools/go.mod", "protoc-gen-go-grpc"]
    out: .
    opt: module=github.com/upkeep-kv/upkeep
  # The code of the gateway is in separate packages, so that programs that use only the messages do not link it.
  - local: ["go", "tool", "-modfile=proto/tools/go.mod", "protoc-gen-grpc-gateway"]
    out: proto/gateway
    strategy: all
    opt:
      - module=github.com/upkeep-kv/upkeep/proto
      - standalone=true
      - grpc_api_configuration=proto/gateway.yaml
  - local: ["go", "tool", "-modfile=proto/tools/go.mod", "protoc-gen-openapiv2"]
    out: proto/gateway
    strategy: all
    exclude_types: [upkeep.peerpb.Peer, upkeep.peerpb.Tokens, upkeep.peerpb.Joining, upkeep.inspect.v1.Days]
    opt:
      - allow_merge=true
      - merge_file_name=openapi
      - json_names_for_fields=false
      - openapi_naming_strategy=simple
      - grpc_api_configuration=proto/gateway.yaml
      - openapi_configuration=proto/openapi.yaml
