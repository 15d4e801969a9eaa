package printer

import (
	"encoding/json"
	"fmt"

	"github.com/upkeep-kv/upkeep/internal/bytesize"
	"github.com/upkeep-kv/upkeep/server/state/inspect"
)

// Contents prints the contents of a data directory.
func (p *Inspect) Contents(c *inspect.Contents) error {
	if p.json {
		return json.NewEncoder(p.out).Encode(c)
	}
	switch {
	case c.MemberID == "":
		p.line("%s is the data directory of a member, but its log is missing.", c.Path)
	case c.Name == "":
		p.line("%s is the data directory of member %s of cluster %s.", c.Path, c.MemberID, c.ClusterID)
	default:
		p.line("%s is the data directory of %s, member %s of cluster %s.", c.Path, c.Name, c.MemberID, c.ClusterID)
	}
	fmt.Fprintln(p.out)
	widest := 0
	for _, part := range c.Parts {
		widest = max(widest, len(part.Path))
	}
	for _, part := range c.Parts {
		p.beside(fmt.Sprintf("%-*s %8s  ", widest, part.Path, bytesize.Text(part.Bytes)), part.Holds)
	}
	return nil
}
