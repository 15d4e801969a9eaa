package local

import (
	"testing"

	"github.com/upkeep-kv/upkeep/tests/support/longrun"
)

// TestDemo lets the load run through its import, and then fills the files and recovers, as docs/local.md describes.
func TestDemo(t *testing.T) {
	longrun.Only(t)
	d := newDeveloper(t)
	d.run("upkeep local start --demo --clock 0 --base-port $port; upkeep local advance 70m")
	d.run("ctl get zip/catalog --keys-only -w fields; ctl get report; ctl get workers/ --prefix",
		`"Version" : 18\n`, `"workers":3,"leader":"packer-1"`, `workers/packer-3\npacks \d+, \d kg of `)
	d.run("ctl put config/packing off; upkeep local advance 1m; ctl get workers/packer-2", "rests")
	d.run("upkeep local stop")
	d.exits(1, `printf '%s\n' 'advance 1m' 'write 20 big 1MB' compact defrag disarm 'advance 20m' \
		'get zip/catalog --keys-only -w fields' | upkeep local --demo --clock 0 --base-port $port`,
		"was refused: .*space exceeded", `NOSPACE of m\d is cleared|disarmed the NOSPACE alarm`, `"Version" : 4\n`)
}
