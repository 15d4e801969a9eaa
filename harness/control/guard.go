package control

import (
	"crypto/rand"
	"crypto/subtle"
	"net"
	"net/http"
)

// TokenHeader is the header with the console's token. The header Authorization is not used for it, because a request
// may need that header for a user's token for the member.
const TokenHeader = "Upkeep-Console-Token"

// NewToken returns a random token that cannot be guessed.
func NewToken() string { return rand.Text() }

// Address returns the URL of the console, including the token.
func Address(l net.Listener, token string) string {
	return "http://" + l.Addr().String() + "/#token=" + token
}

// onlyLocal refuses requests that are not addressed to a loopback name, and requests from other pages.
func onlyLocal(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if code, message := Refusal(r); code != 0 {
			http.Error(w, message, code)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// Refusal protects a port on loopback from pages in a browser. It returns 0 if the request is allowed, otherwise the
// status code and the message of the response. Use it for every port that controls processes.
func Refusal(r *http.Request) (code int, message string) {
	if !isLoopback(r.Host) {
		return http.StatusMisdirectedRequest, "This port serves localhost and 127.0.0.1 only."
	}
	if origin := r.Header.Get("Origin"); origin != "" && origin != "http://"+r.Host {
		return http.StatusForbidden, "Other pages may not send requests to this port."
	}
	return 0, ""
}

// isLoopback reports whether host is a name or an address of the loopback interface. It does not resolve other names,
// because attackers control the addresses of their own domains. It ignores the port, which may belong to a tunnel.
func isLoopback(host string) bool {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	return host == "localhost" || host == "127.0.0.1" || host == "[::1]" || host == "::1"
}

func (c Config) withToken(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if subtle.ConstantTimeCompare([]byte(r.Header.Get(TokenHeader)), []byte(c.Token)) != 1 {
			http.Error(w, "The token is missing or out of date. Open the address that upkeep local prints.", http.StatusUnauthorized)
			return
		}
		next.ServeHTTP(w, r)
	})
}
