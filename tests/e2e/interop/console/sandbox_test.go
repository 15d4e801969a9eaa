package console

import (
	"fmt"
	"net/url"
)

// sandbox repairs only one of three full members. The alarm must return, as in etcd, unless the link lacks
// like=etcd. Then it enlarges the terminal.
func sandbox(p tab) {
	var steps string
	for _, line := range []string{
		"etcd --quota-backend-bytes=1000000", "write 20 key 100KB",
		"etcdctl compact --physical $rev; etcdctl defrag; etcdctl alarm disarm", "etcdctl put newkey 1",
	} {
		steps += "&sh=" + url.QueryEscape(line) + "&wait=1"
	}
	const alarms = "etcdctl alarm list | grep -c NOSPACE"
	p.open("#seed=7" + steps)
	p.run(alarms, "0")
	p.until("a link that keeps the behavior", `location.hash.includes("like=upkeep")`)
	p.open("#seed=7&like=etcd" + steps)
	p.run(alarms, "2")
	p.Click("#again", "")
	p.until("a new sandbox", ready+` && !document.querySelector("#log li") && location.hash.includes("like=etcd")`)

	p.run("seq 100", "100")
	const log = `document.querySelector("[role=log]:has(> ol > li)")` // a list with another role could have no items
	height := p.Eval(log + ".clientHeight")
	p.Click("#enlarge", "Enlarge")
	p.until("a large terminal", fmt.Sprintf("%s.clientHeight > 2 * %v", log, height))
	p.Click("#enlarge", "Shrink")
	p.until("the end of the output in a small terminal", fmt.Sprintf(
		"((e) => e.clientHeight === %v && e.scrollHeight - e.scrollTop - e.clientHeight < 2)(%s)", height, log))
}
