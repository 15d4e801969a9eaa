package boltfile

import (
	"bytes"
	"testing"
)

func TestAwaitRunsReadsBothEndsOfEach(t *testing.T) {
	r := recorder{file: bytes.NewReader([]byte("aabbccddeeff"))}
	if err := awaitRuns(&r, []pageRange{{0, 2}, {3, 4}, {5, 7}}, 2); err != nil {
		t.Fatal(err)
	}
	if got := string(bytes.Join(r.reads, nil)); got != "acdef" {
		t.Errorf("it has read from the pages %s", got)
	}
}
