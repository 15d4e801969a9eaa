package httpapi

import (
	"fmt"
	"net"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/internal/cmdline"
)

// crossOrigin keeps the pages of other sites from calling the API, and adds the CORS headers for those that may.
func (c Config) crossOrigin(next http.Handler) http.Handler {
	protection := http.NewCrossOriginProtection()
	const remedy = "to allow it, add its origin to --cors, always with the port, as in https://app.example:443"
	var logged atomic.Int64 // the minute of the last log line, because a page can repeat its calls endlessly
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Vary", "Origin")
		if origin, ok := c.allowedOrigin(r.Header.Get("Origin")); ok {
			h.Set("Access-Control-Allow-Methods", "POST, GET, OPTIONS, PUT, DELETE")
			h.Set("Access-Control-Allow-Origin", origin)
			h.Set("Access-Control-Allow-Headers", "accept, content-type, authorization")
		} else if c.isForeignCall(protection, r) {
			if minute := time.Now().Unix() / 60; logged.Swap(minute) != minute {
				c.Logger.Warn("refused a web page; "+remedy, zap.String("origin", r.Header.Get("Origin")))
			}
			http.Error(w, "the pages of this site may not call the API; "+remedy, http.StatusForbidden)
			return
		}
		if r.Method == http.MethodOptions {
			w.WriteHeader(http.StatusOK)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// usualPorts are the ports that browsers omit from an origin. --cors requires them.
var usualPorts = map[string]string{"http": ":80", "https": ":443"}

// allowedOrigin returns the value of Access-Control-Allow-Origin for an origin, and whether its pages may call the API.
// By default, only the pages from the browser's own machine may, because their server could call it anyway.
func (c Config) allowedOrigin(origin string) (string, bool) {
	site, err := url.Parse(origin)
	switch {
	case slices.Contains(c.Origins, "*"):
		return "*", true
	case err != nil:
		return "", false
	case c.Origins != nil:
		return origin, slices.Contains(c.Origins, origin) || slices.Contains(c.Origins, origin+usualPorts[site.Scheme])
	case origin == "": // a program, which gets etcd's headers
		return "*", true
	}
	return origin, site.Hostname() == "localhost" || net.ParseIP(site.Hostname()).IsLoopback()
}

// isForeignCall reports whether a page that this member has not served sends a request that can change or watch data.
// Browsers send a plain POST without asking, and only hide its response. They do not check the CORS headers of
// websockets at all. So the server has to refuse both.
func (c Config) isForeignCall(protection *http.CrossOriginProtection, r *http.Request) bool {
	judged := *r
	if r.Header.Get("Upgrade") != "" {
		judged.Method = http.MethodPost // the protection lets every GET pass
	}
	if protection.Check(&judged) != nil {
		return true
	}
	reads := slices.Contains([]string{http.MethodGet, http.MethodHead, http.MethodOptions}, judged.Method)
	return !reads && c.mayBeRebound(r)
}

// privateSuffixes end the host names that nobody can register. "" stands for a name without a dot.
var privateSuffixes = []string{"", ".localhost", ".local", ".internal"}

// mayBeRebound reports whether a page with the same origin as this member may still be foreign. The owner of a domain
// can make its name lead to this member after the page was loaded (DNS rebinding). That is impossible with TLS, with an
// IP address, and with a name that the operator controls.
func (c Config) mayBeRebound(r *http.Request) bool {
	if r.Header.Get("Upgrade") != "" && !strings.HasPrefix(r.UserAgent(), "Mozilla/") {
		return false // libraries for websockets send an origin, too, and a page cannot change the headers of one
	}
	site, err := url.Parse(r.Header.Get("Origin"))
	if err != nil {
		return true
	}
	name := site.Hostname()
	isOwnName := slices.Contains(c.Names, name) || slices.Contains(c.Hosts, name) ||
		slices.Contains(privateSuffixes, path.Ext(name))
	return site.Scheme == "http" && net.ParseIP(name) == nil && !isOwnName
}

// NoBrowsers refuses all requests from browsers. It is for the peer port, where even a GET returns data. A page can
// change the Accept-Language header, but cannot remove it.
func NoBrowsers(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header["Origin"] != nil || r.Header["Accept-Language"] != nil {
			http.Error(w, "this port is for members, and not for browsers", http.StatusForbidden)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// misdirected is the response to a request for an unknown host name.
const misdirected = `
This member does not accept requests for the host name in this request.

To fix this, choose one of:
- Enable TLS: requests over TLS may use any host name.
- Allow the name, for example: upkeep --host-whitelist %s

The check protects against DNS rebinding (CVE-2018-5702), by which a web page can access servers in the network of its reader.

`

// onlyKnownHosts rejects requests for host names that are not in Config.Hosts. Requests over TLS are always accepted, because the browser
// has already checked the host name against the certificate.
func (c Config) onlyKnownHosts(next http.Handler) http.Handler {
	if c.Hosts == nil {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		host := r.Host
		if name, _, err := net.SplitHostPort(host); err == nil {
			host = name
		}
		if r.TLS == nil && !slices.Contains(c.Hosts, host) {
			http.Error(w, fmt.Sprintf(misdirected, cmdline.Word(host)), http.StatusMisdirectedRequest)
			return
		}
		next.ServeHTTP(w, r)
	})
}
