package endpoints

import (
	"slices"
	"testing"
)

func TestBracketsAroundIPv4(t *testing.T) {
	source := Source{given: []string{"https://[127.0.0.1]:2379", " [10.0.0.1]:1", "http://[::1]:1", "unix://[1.2]"}}
	want := []string{"https://127.0.0.1:2379", "10.0.0.1:1", "http://[::1]:1", "unix://[1.2]"}
	if got, err := source.Find(t.Context()); err != nil || !slices.Equal(got, want) {
		t.Errorf("%q, %v", got, err)
	}
}
