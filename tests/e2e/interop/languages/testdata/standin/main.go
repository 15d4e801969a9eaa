// This program stands in for upkeep, and builds within a moment. It reports its edition as its endpoint, and leaves the
// commands to the server in CONTROL. It writes + to the file LOG at its start, and - at its end.
package main

import (
	"fmt"
	"io"
	"os"
)

const edition = "first"

func main() {
	log, err := os.OpenFile(os.Getenv("LOG"), os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		panic(err)
	}
	fmt.Fprint(log, "+")
	fmt.Printf("{\"endpoints\":[%q],\"control\":%q}\n", edition, os.Getenv("CONTROL"))
	_, _ = io.Copy(io.Discard, os.Stdin)
	fmt.Fprint(log, "-")
}
