package learn

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"

	"github.com/upkeep-kv/upkeep/harness/control"
	"github.com/upkeep-kv/upkeep/internal/tcpport"
)

// serve serves pages to browsers on this machine until ctx ends. It prints their address, and then the advice. If the
// port is taken, it uses a free one. The pages contain nothing secret and control nothing, so there is no token.
func serve(ctx context.Context, port int, advice string, pages http.Handler) error {
	l, err := tcpport.ListenAlone("tcp", fmt.Sprint("127.0.0.1:", port))
	if err != nil {
		l, err = net.Listen("tcp", "127.0.0.1:0")
	}
	if err != nil {
		return err
	}
	guarded := func(w http.ResponseWriter, r *http.Request) {
		if code, message := control.Refusal(r); code != 0 {
			http.Error(w, message, code)
		} else {
			pages.ServeHTTP(w, r)
		}
	}
	server := &http.Server{ReadHeaderTimeout: 10 * time.Second, Handler: http.HandlerFunc(guarded)}
	defer context.AfterFunc(ctx, func() { server.Close() })()
	fmt.Printf("Open this page in a browser on this machine:\n\n  http://%s/\n\n", l.Addr())
	fmt.Println(advice, "Ctrl-C ends this program.")
	if err := server.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}
