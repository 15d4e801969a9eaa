package local

import (
	"context"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"

	"github.com/upkeep-kv/upkeep/harness/localcluster"
	"github.com/upkeep-kv/upkeep/harness/verbs"
	"github.com/upkeep-kv/upkeep/server/config"
)

// banner lists the members, their flags and their alarms, and shows how to use them. At a prompt, it is shorter.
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
	if i.w.atPrompt {
		return b.String() + i.promptBanner(ctx, p)
	}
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
	b.WriteString(i.peculiarities(ctx, p))
	if i.console != "" {
		fmt.Fprintf(&b, "\nInspect and control it in a browser on this machine:\n\n  %s\n", i.console)
	}
	if i.w.mode == "start" {
		return b.String() + backgroundHints(i.w.Dir)
	}
	return b.String() + i.foregroundHints()
}

// promptBanner returns what a user at the prompt needs next. "help connect" has the rest.
func (i *instance) promptBanner(ctx context.Context, p localcluster.Palette) string {
	_, endpoints, _ := strings.Cut(i.clientEnviron()[0], "=")
	text := "  clients  " + endpoints + "\n"
	if i.console != "" {
		text += "  console  " + i.console + "\n"
	}
	for _, m := range i.List() {
		if program := i.Plan().Programs[m.Number]; program != "" {
			text += "  " + m.Name + " runs  " + program + "\n"
		}
	}
	examples := "put greeting hello, get greeting, status, kill leader"
	if i.w.demo {
		examples = "get workers/ --prefix, put config/packing off, kill leader"
	} else if i.w.Virtual {
		examples = "put greeting hello, status, advance 2h, kill leader"
	}
	return text + i.peculiarities(ctx, p) + "\nTry " + examples + ", or help.\nCtrl-D or a double Ctrl-C stops all.\n"
}

// peculiarities returns a paragraph each for the flags, the demo, and the problems, if the cluster has them.
func (i *instance) peculiarities(ctx context.Context, p localcluster.Palette) (text string) {
	flags := i.Plan().Flags
	if i.w.demo && i.w.atPrompt {
		flags = flags[len(demoFlags):] // demoText explains them
	}
	if len(flags) > 0 {
		text = "\nFlags of every member: " + shownFlags(flags) + "\n"
	}
	if i.w.demo {
		text += "\n" + demoText + speedText(i.w.speed)
	}
	status, _ := i.Status(ctx) // fails only if the cluster is stopping
	if found := problems(status.Members) + i.hostWarning(ctx); found != "" {
		text += "\n" + p.Bold(strings.TrimSpace(found)) + "\n"
	}
	return text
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
	"NOSPACE": "Writes fail until the cluster is compacted, defragmented and disarmed.",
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
	examples := "kill N, pause N, resume N"
	if i.w.Virtual {
		examples = "advance 2h, kill N, reset"
	}
	return fmt.Sprintf("\n%s\nType status, %s, a number to start a member that has\n"+
		"ended, or help. Ctrl-C stops all.\n", i.connectionHints(), examples)
}

// connectionHints shows how to use the cluster from another terminal.
func (i *instance) connectionHints() string {
	var b strings.Builder
	environ, ctl, members := i.clientEnviron(), findCtl(), i.List()
	if i.w.dir == nil {
		environ = append(environ, controlVariable+"="+i.url)
	}
	b.WriteString("Use it from another terminal (etcdctl works too):\n\n" + assignments("sh", "  ", environ))
	for _, command := range []string{"put greeting hello", "get greeting", "endpoint status -w table", "defrag"} {
		fmt.Fprintf(&b, "  %s %s\n", ctl, command)
	}
	if first, _, several := strings.Cut(environ[0], ","); several {
		ctl = first + " " + ctl // etcdctl accepts only one endpoint for this command
	}
	fmt.Fprintf(&b, "  %s snapshot save backup.db\n  %s\n", ctl, commandFor(i.w.Dir, "status"))
	curl := "curl "
	if i.Plan().TLS {
		curl = `curl --cacert "$ETCDCTL_CACERT" --cert "$ETCDCTL_CERT" --key "$ETCDCTL_KEY" `
	}
	if len(members) > 0 { // a reset may be replacing them
		b.WriteString("\n  " + curl + members[0].ClientURL + "/health\n")
	}
	return b.String()
}
