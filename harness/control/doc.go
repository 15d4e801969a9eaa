// Package control serves the console of a cluster whose processes belong to this program:
//
//	handler := control.Config{Cluster: cluster, Token: control.NewToken()}.Handler()
//	fmt.Println(control.Address(listener, token)) // http://127.0.0.1:40123/#token=…
//
//	GET  /                       the page
//	GET  /cluster                the members and the states of their processes
//	POST /cluster/command        run a command such as {"command": "kill 2"}, as if typed into the terminal
//	POST /cluster/hold           stop virtual time until the page closes the connection, or a command lets time run
//	GET  /recording?after=7      what the members did since event 7, if the cluster records it
//	POST /members/2/v3/kv/put    call the API of member 2
//	POST /streams/a              {"stalled": true} stops reading the response that the page named "a"
//	GET  /lab                    the lab in progress, if there is one
//
// Anyone who can call these can end processes, so the listener must be on loopback. That is not enough: any page in a
// browser on this machine can send requests to loopback, and by DNS rebinding it can also read the responses. Requests
// must therefore be addressed to a loopback name, must not come from another page, and must carry the token. Only the
// page itself is served without the token.
//
// The address of the page contains the token after "#", in the part that browsers do not send to servers. The page
// reads it there and sends it in a header.
package control
