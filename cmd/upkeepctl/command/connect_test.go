package command

import "testing"

func TestCanBeEndpoint(t *testing.T) {
	for text, want := range map[string]bool{
		"127.0.0.1:2379": true, "host:http": true, "[::1]:2379": true, "http://host:2379": true, "HTTP://host:2379": true, "https://host:2379/": true, "": true,
		"unix:///run/upkeep.sock": true, "unixs://x:1": true,
		"127.0.0.1": false, "http:/127.0.0.1:2379": false, "http//127.0.0.1:2379": false, "host:2379/": false, "host:2379 ": false,
		"host:99999": false, "http://host": false, "dns:///host:2379": false, "ftp://host:2379": false, "::1": false,
		"http://[host]:2379": false,
	} {
		if got := canBeEndpoint(text); got != want {
			t.Errorf("%q: %v", text, got)
		}
	}
}
