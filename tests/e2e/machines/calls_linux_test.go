package machines

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gorilla/websocket"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/upkeep-kv/upkeep/proto/gateway"
)

// This file lists all methods and routes of a member, and calls them from a machine.

// The key and the value that no stranger may see.
const secretKey, secretValue = "shop/password", "the password of the shop"

func encoded(text string) string { return base64.StdEncoding.EncodeToString([]byte(text)) }

func revealsSecret(answer string) bool {
	return strings.Contains(answer, secretValue) || strings.Contains(answer, encoded(secretValue))
}

// methods returns the gRPC methods that the member on this machine serves to clients, according to its metrics, and
// those of all services that package boot links, which include the ones for peers.
func (m *machine) methods() (all []string) {
	_, metrics := m.send("127.0.0.1:2379", route{http.MethodGet, "/metrics"})
	declared := regexp.MustCompile(`grpc_server_started_total{grpc_method="(\w+)",grpc_service="([\w.]+)"`)
	for _, found := range declared.FindAllStringSubmatch(metrics, -1) {
		all = append(all, "/"+found[2]+"/"+found[1])
	}
	protoregistry.GlobalFiles.RangeFiles(func(file protoreflect.FileDescriptor) bool {
		for i := range file.Services().Len() {
			service := file.Services().Get(i)
			for k := range service.Methods().Len() {
				all = append(all, fmt.Sprintf("/%s/%s", service.FullName(), service.Methods().Get(k).Name()))
			}
		}
		return true
	})
	for _, known := range []string{"/v3lockpb.Lock/Lock", "/upkeep.peerpb.Peer/Raft"} {
		if !slices.Contains(all, known) {
			m.network.t.Fatalf("%s is not among the methods %v", known, all)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// callAll sends an empty message to each method, and returns the error with which the first response arrives.
func (m *machine) callAll(address string, methods []string) map[string]error {
	conn, err := grpc.NewClient("passthrough:///"+address, grpc.WithContextDialer(m.space.Dial),
		grpc.WithTransportCredentials(insecure.NewCredentials()))
	must(m.network.t, err)
	defer conn.Close()
	results := map[string]error{}
	for _, method := range methods {
		if strings.HasSuffix(method, ".Watch/Watch") || strings.HasSuffix(method, "/ServerReflectionInfo") {
			results[method] = m.call(conn, method, 3*time.Second) // an empty message gets no response
		} else {
			results[method] = m.call(conn, method, time.Minute)
		}
	}
	return results
}

func (m *machine) call(conn *grpc.ClientConn, method string, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(m.network.t.Context(), timeout)
	defer cancel()
	stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, method)
	if err != nil {
		return err
	}
	_ = stream.SendMsg(&emptypb.Empty{}) // RecvMsg returns the errors
	_ = stream.CloseSend()
	if err := stream.RecvMsg(&emptypb.Empty{}); err != io.EOF {
		return err
	}
	return nil
}

type route struct{ method, path string }

// routes returns all routes of the gateway. The tests of package gateway check that it serves no others.
func routes(t *testing.T) (all []route) {
	var description struct{ Paths map[string]map[string]any }
	must(t, json.Unmarshal([]byte(gateway.OpenAPI()), &description))
	for path, methods := range description.Paths {
		for method := range methods {
			all = append(all, route{strings.ToUpper(method), path})
		}
	}
	if !slices.Contains(all, route{http.MethodPost, "/v3/kv/range"}) {
		t.Fatalf("the routes are %v", all)
	}
	return all
}

func (m *machine) dial(ctx context.Context, _, address string) (net.Conn, error) {
	return m.space.Dial(ctx, address)
}

// send sends a request for the secret key, and returns the status and the body. Headers have the form "Name: value".
func (m *machine) send(address string, r route, headers ...string) (code int, body string) {
	m.network.t.Helper()
	content := "{}"
	if strings.HasPrefix(r.path, "/v3/kv/range") || r.path == "/v3/inspect/key" {
		content = fmt.Sprintf(`{"key":%q}`, encoded(secretKey))
	}
	return m.sendContent(address, r, content, headers...)
}

// login returns a token of root from the member on this machine.
func (m *machine) login() string {
	_, body := m.sendContent("127.0.0.1:2379", route{http.MethodPost, "/v3/auth/authenticate"},
		`{"name":"root","password":"password"}`)
	var response struct{ Token string }
	must(m.network.t, json.Unmarshal([]byte(body), &response))
	return response.Token
}

func (m *machine) sendContent(address string, r route, content string, headers ...string) (code int, body string) {
	t := m.network.t
	t.Helper()
	url := "http://" + address + r.path
	request, err := http.NewRequestWithContext(t.Context(), r.method, url, strings.NewReader(content))
	must(t, err)
	for _, header := range headers {
		name, value, _ := strings.Cut(header, ": ")
		request.Header.Set(name, value)
	}
	request.Host = request.Header.Get("Host")
	transport := &http.Transport{DialContext: m.dial, DisableKeepAlives: true}
	client := http.Client{Transport: transport, Timeout: time.Minute}
	response, err := client.Do(request)
	must(t, err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	must(t, err)
	return response.StatusCode, string(text)
}

// overWebsocket asks for the history of the secret key, and returns the first message.
func (m *machine) overWebsocket(address string) string {
	t := m.network.t
	t.Helper()
	dialer := websocket.Dialer{NetDialContext: m.dial}
	conn, _, err := dialer.DialContext(t.Context(), "ws://"+address+"/v3/watch", nil)
	must(t, err)
	defer conn.Close()
	request := fmt.Appendf(nil, `{"create_request":{"key":%q,"start_revision":1}}`, encoded(secretKey))
	_ = conn.WriteMessage(websocket.TextMessage, request) // the refusal may have closed the connection
	_, message, err := conn.ReadMessage()
	must(t, err)
	return string(message)
}
