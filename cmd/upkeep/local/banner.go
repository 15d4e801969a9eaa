package local

import (
	"context"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/verbs"
	"github.com/upkeep-kv/upkeep/internal/harness/localcluster"
	"github.com/upkeep-kv/upkeep/server/config"
)

// banner lists the members, their flags and their alarms, and shows how to use them.
func (i *instance) banner(ctx context.Context, p localcluster.Palette) string {
	var b strings.Builder
	plan, members := i.Plan(), i.List()
	title := fmt.Sprintf("A cluster of %d on this machine, data in %s", len(members), filepath.Clean(plan.Dir))
	if plan.Virtual {
		title = fmt.Sprintf("A cluster of %d in virtual time", len(members))
	}
	if plan.Like != "" {
		title += ", like " + plan.Like
	}
	fmt.Fprintf(&b, "\n%s\n\n", p.Bold(title))
	for _, m := range members {
		// In virtual time, the network between the members is in memory, so nobody else can use their peer URLs.
		if fmt.Fprintf(&b, "  %s clients %s", p.Member(m.Number), m.ClientURL); !plan.Virtual {
			b.WriteString("   peers " + m.PeerURL)
		}
		if program := plan.Programs[m.Number]; program != "" {
			b.WriteString("   runs " + program)
		}
		b.WriteString("\n")
	}
	if len(plan.Flags) > 0 {
		fmt.Fprintf(&b, "\nFlags of every member: %s\n", shownFlags(plan.Flags))
	}
	status, _ := i.Status(ctx) // fails only if the cluster is stopping
	if text := problems(status.Members) + i.hostWarning(ctx); text != "" {
		b.WriteString("\n" + p.Bold(strings.TrimSpace(text)) + "\n")
	}
	if i.console != "" {
		fmt.Fprintf(&b, "\nInspect and control it in a browser on this machine:\n\n  %s\n", i.console)
	}
	if i.w.mode == "start" {
		return b.String() + backgroundHints(i.w.Dir)
	}
	return b.String() + i.foregroundHints()
}

func shownFlags(flags []string) string {
	flags = slices.Clone(flags)
	config.HideSecrets(flags)
	return shellWords(flags)
}

// problems returns a line for each alarm and for each member that does not serve clients.
func problems(members []verbs.MemberStatus) (text string) {
	var alarms, leaders []string
	for _, m := range members {
		if alarms = append(alarms, m.Alarms...); m.State != "serving" {
			text += fmt.Sprintf("%s does not serve clients: %s\n", m.Name, m.State)
		}
		if m.Role == "leader" && !m.Cut {
			leaders = append(leaders, m.Name)
		}
	}
	slices.Sort(alarms)
	for _, alarm := range slices.Compact(alarms) {
		text += "Alarm " + alarm + " is raised. " + remedies[alarm] + "\n"
	}
	if len(leaders) > 1 {
		text += strings.Join(leaders, ", ") + " all lead, so they are separate clusters. To continue with one of\n" +
			"them, start again with -- --force-new-cluster.\n"
	}
	return text
}

var remedies = map[string]string{
	"NOSPACE": "Writes fail until you compact, defrag and disarm.",
	"CORRUPT": "upkeepctl maintenance status says what to do.",
}

// hostWarning returns a warning if others can use the cluster without authentication, and otherwise "".
func (i *instance) hostWarning(ctx context.Context) string {
	host := i.Plan().Host
	if host == "" || net.ParseIP(host).IsLoopback() || i.Authenticates(ctx) {
		return ""
	}
	return "Warning: the members listen on " + host + " without authentication. Anyone who\n" +
		"reaches this machine can read and change all data. Add --tls, enable\n" +
		"authentication, or return to --host 127.0.0.1.\n"
}

func backgroundHints(dir string) string {
	env := `eval "$(` + commandFor(dir, "env") + `)"`
	if defaultShell == "powershell" {
		env = commandFor(dir, "env") + " | Invoke-Expression"
	}
	return "\nIt runs in the background. Use it, look at it, and stop it:\n\n  " + strings.Join([]string{
		env, findCtl() + " put greeting hello", commandFor(dir, "status"), commandFor(dir, "logs"), commandFor(dir, "stop"),
	}, "\n  ") + "\n"
}

func (i *instance) foregroundHints() string {
	var b strings.Builder
	environ, ctl, members := i.clientEnviron(), findCtl(), i.List()
	if i.w.dir == nil {
		environ = append(environ, controlVariable+"="+i.url)
	}
	b.WriteString("\nUse it from another terminal (etcdctl works too):\n\n" + assignments("sh", "  ", environ))
	for _, command := range []string{"put greeting hello", "get greeting", "endpoint status -w table", "defrag"} {
		fmt.Fprintf(&b, "  %s %s\n", ctl, command)
	}
	if first, _, several := strings.Cut(environ[0], ","); several {
		ctl = first + " " + ctl // etcdctl accepts only one endpoint for this command
	}
	fmt.Fprintf(&b, "  %s snapshot save backup.db\n  %s\n", ctl, commandFor(i.w.Dir, "status"))
	curl, examples := "curl ", "kill N, pause N, resume N"
	if i.Plan().TLS {
		curl = `curl --cacert "$ETCDCTL_CACERT" --cert "$ETCDCTL_CERT" --key "$ETCDCTL_KEY" `
	}
	if len(members) > 0 { // a reset may be replacing them
		b.WriteString("\n  " + curl + members[0].ClientURL + "/health\n")
	}
	if i.w.Virtual {
		examples = "advance 2h, kill N, reset"
	}
	fmt.Fprintf(&b, "\nType status, %s, a number to start a member that has\n"+
		"ended, or help. Ctrl-C stops all.\n", examples)
	return b.String()
}
