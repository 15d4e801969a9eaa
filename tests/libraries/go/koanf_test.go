package libraries

import (
	"testing"
	"time"

	"github.com/knadh/koanf/providers/etcd"
)

func TestKoanf(t *testing.T) {
	provider := etcd.Provider(etcd.Config{Endpoints: addresses(t), DialTimeout: 5 * time.Second, Key: "color"})
	changes := make(chan error, 100)
	check(t, provider.Watch(func(_ any, err error) { changes <- err }))
	color := latest(changes, func(err error) ([]string, error) {
		check(t, err)
		settings, err := provider.Read()
		value, _ := settings["color"].(string)
		return []string{value}, err
	})
	time.Sleep(500 * time.Millisecond) // Watch returns before its watcher exists

	client := connect(t)
	for _, value := range []string{"red", "blue"} {
		_, err := client.Put(t.Context(), "color", value)
		check(t, err)
		eventually(t, color, value)
	}
}
