package clients

import (
	"bytes"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
)

// TestOtherImplementations calls a member with the implementations of gRPC that most clients in other languages use.
// .ci/install installs them from Debian's packages.
func TestOtherImplementations(t *testing.T) {
	t.Parallel()
	var jars []string
	for _, name := range strings.Fields(`grpc-api grpc-context grpc-core grpc-netty grpc-stub guava perfmark-api gson
		netty-buffer netty-codec netty-codec-http netty-codec-http2 netty-common netty-handler netty-handler-proxy netty-resolver
		netty-transport netty-transport-native-unix-common jctools-core`) {
		jars = append(jars, filepath.Join("/usr/share/java", name+".jar"))
	}
	for _, client := range []struct {
		name           string
		needs, command []string
	}{
		{"C core", []string{"/usr/lib/python3/dist-packages/grpc"}, []string{"/usr/bin/python3", "testdata/client.py"}},
		{"Netty", jars, []string{"java", "-ea", "-cp", strings.Join(jars, ":"), "testdata/Client.java"}},
	} {
		t.Run(client.name, func(t *testing.T) {
			for _, path := range client.needs {
				if _, err := os.Stat(path); err != nil {
					t.Skipf("%s is not installed", path)
				}
			}
			m := proc.Start(t, proc.Build(t, "upkeep"), 1).Members[0]
			ctx, cancel := context.WithTimeout(t.Context(), patience)
			defer cancel()
			args := append(client.command[1:], strings.TrimPrefix(m.ClientURL, "http://"))
			if out, err := exec.CommandContext(ctx, client.command[0], args...).CombinedOutput(); err != nil || !bytes.HasSuffix(out, []byte("ok\n")) {
				t.Fatalf("%v\n%s", err, out)
			}
		})
	}
}
