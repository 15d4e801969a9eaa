package shell

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
)

// NoTLS is the note for a command with certificates or an https URL.
const NoTLS = "Note: these members have no TLS, so certificates are not used, and https means http."

// Locate returns the URL of a member for an address such as localhost:2379/health or https://127.0.0.1:2379. It returns
// an error for any other server.
func (c *Call) Locate(address string) (*url.URL, error) {
	var members []string
	if c.shell.config.Addresses != nil {
		members = c.shell.config.Addresses()
	}
	complete := strings.Replace(address, "[127.0.0.1]", "127.0.0.1", 1) // as in guides to Kubernetes
	if !strings.Contains(address, "://") {
		complete = "http://" + complete
	}
	u, err := url.Parse(complete)
	if err == nil && slices.Contains([]string{"", "localhost", "::1", "0.0.0.0"}, u.Hostname()) {
		u.Host = net.JoinHostPort("127.0.0.1", u.Port())
	}
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || !slices.Contains(members, u.Host) {
		return nil, fmt.Errorf("%q is not a member; this shell reaches only %s", address, strings.Join(members, ", "))
	}
	u.Scheme = "http"
	return u, nil
}

// Exit codes of curl.
const (
	curlNoConnection = 7
	curlRefused      = 22
	curlTimeout      = 28
)

// fetch has the options of curl.
type fetch struct {
	method, output, user, summary string
	headers, data                 []string
	include, fail, follow         bool
}

func curl(ctx context.Context, c *Call) error {
	var f fetch
	flags := newFlags()
	flags.StringVarP(&f.method, "request", "X", "", "")
	flags.StringVarP(&f.output, "output", "o", "-", "")
	flags.StringVarP(&f.user, "user", "u", "", "")
	flags.StringVarP(&f.summary, "write-out", "w", "", "")
	flags.StringArrayVarP(&f.headers, "header", "H", nil, "")
	flags.StringArrayVarP(&f.data, "data", "d", nil, "")
	flags.BoolVarP(&f.include, "include", "i", false, "")
	flags.BoolVarP(&f.fail, "fail", "f", false, "")
	flags.BoolVarP(&f.follow, "location", "L", false, "")
	silent, showErrors := flags.BoolP("silent", "s", false, ""), flags.BoolP("show-error", "S", false, "")
	seconds := flags.Float64P("max-time", "m", 0, "")
	flags.BoolP("no-buffer", "N", false, "") // there is no buffer anyway
	flags.BoolP("insecure", "k", false, "")
	certificates := []string{"cacert", "cert", "key"}
	for _, name := range certificates {
		flags.String(name, "", "")
	}
	if err := c.parse(flags, 1); err != nil {
		return err
	}
	if len(c.Args) > 1 {
		return fmt.Errorf("name one URL, and not %q", c.Args)
	}
	if strings.Contains(strings.ReplaceAll(f.summary, "%{http_code}", ""), "%{") {
		return errors.New("in this shell, -w has only the variable %{http_code}")
	}
	limited := ctx
	if *seconds > 0 {
		var cancel context.CancelFunc
		limited, cancel = context.WithTimeout(ctx, time.Duration(*seconds*float64(time.Second)))
		defer cancel()
	}
	request, err := f.request(limited, c)
	if err != nil {
		return err
	}
	if strings.HasPrefix(c.Args[0], "https:") || slices.ContainsFunc(certificates, flags.Changed) {
		fmt.Fprintln(c.Err, NoTLS)
	}
	code, err := f.send(c, request)
	if err != nil && limited.Err() != nil {
		code = curlTimeout
	}
	if code == 0 || ctx.Err() != nil {
		return err
	}
	if !*silent || *showErrors {
		fmt.Fprintf(c.Err, "curl: (%d) %v\n", code, err)
	}
	return Status(code)
}

func (f fetch) request(ctx context.Context, c *Call) (*http.Request, error) {
	target, err := c.Locate(c.Args[0])
	if err != nil {
		return nil, err
	}
	method := http.MethodGet
	for i, part := range f.data {
		method = http.MethodPost
		if name, isFile := strings.CutPrefix(part, "@"); isFile {
			if f.data[i], err = c.readAll(ctx, []string{name}); err != nil {
				return nil, err
			}
		}
	}
	body := strings.NewReader(strings.Join(f.data, "&"))
	request, err := http.NewRequestWithContext(ctx, cmp.Or(f.method, method), target.String(), body)
	if err != nil {
		return nil, err
	}
	for _, header := range f.headers {
		name, value, _ := strings.Cut(header, ":")
		request.Header.Add(name, strings.TrimSpace(value))
	}
	if name, password, _ := strings.Cut(f.user, ":"); name != "" {
		request.SetBasicAuth(name, password)
	}
	return request, nil
}

// send sends the request, and prints the response. If curl has an exit code for the error, it returns this code, too.
func (f fetch) send(c *Call, request *http.Request) (code int, err error) {
	client := http.Client{
		Transport: &http.Transport{DisableKeepAlives: true, DisableCompression: true}, // and no proxy
		CheckRedirect: func(next *http.Request, earlier []*http.Request) error {
			if !f.follow || len(earlier) > 10 {
				return http.ErrUseLastResponse
			}
			_, err := c.Locate(next.URL.String())
			return err
		},
	}
	response, err := client.Do(request)
	if err != nil {
		return curlNoConnection, err
	}
	defer response.Body.Close()
	variables := strings.NewReplacer("%{http_code}", strconv.Itoa(response.StatusCode), `\n`, "\n")
	defer fmt.Fprint(c.Out, variables.Replace(f.summary))
	if f.fail && response.StatusCode >= http.StatusBadRequest {
		return curlRefused, fmt.Errorf("the member has answered %s", response.Status)
	}
	return 0, c.create(request.Context(), f.output, func(out io.Writer) error {
		if f.include {
			fmt.Fprintf(out, "%s %s\r\n", response.Proto, response.Status)
			_ = response.Header.Write(out) // the copy of the body reports errors
			fmt.Fprint(out, "\r\n")
		}
		_, err := io.Copy(out, response.Body)
		return err
	})
}
