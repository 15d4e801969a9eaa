package command

import (
	"context"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/spf13/pflag"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"mvdan.cc/sh/v3/expand"
	"mvdan.cc/sh/v3/interp"
	"mvdan.cc/sh/v3/syntax"

	"github.com/upkeep-kv/upkeep/internal/cmdline"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
)

// password is that of every user in a shell. No output may have it.
const password = "s3cret"

// oddNames are beginnings of names that a shell would split, expand or refuse.
var oddNames = []string{"", "my ", "it's ", `"a" \`, "$HOME; ", "`id` "}

// namesBeginWith puts a text before the name of each member.
func namesBeginWith(text string) cluster.Option {
	return cluster.Configure(func(c *config.Config) {
		c.Name, c.InitialCluster = text+c.Name, slices.Clone(c.InitialCluster)
		for i := range c.InitialCluster {
			c.InitialCluster[i].Name = text + c.InitialCluster[i].Name
		}
	})
}

// shellBesideACluster returns a shell on the network of c, whose default endpoint belongs to another cluster. The test
// fails if a pasted command changes that one.
func shellBesideACluster(t *testing.T, c *cluster.Cluster) *network {
	other := cluster.Start(t, cluster.Members(1), cluster.LongRun())
	for range 100 {
		other.Put("k", "v")
	}
	n := &network{t: t, host: c.Network().Host("127.0.9.9"), input: password + "\n", local: other}
	n.checkLocal()
	return n
}

// checkLocal checks that the cluster at the default endpoint has all of its history, and no policy.
func (n *network) checkLocal() {
	n.t.Helper()
	_, first, errOut := n.run("get k --rev 2")
	policy, err := n.local.Member(0).UpkeepClient().GetPolicy(n.t.Context(), &upkeeppb.GetPolicyRequest{})
	if first == "" || err != nil || policy.Set != nil {
		n.t.Errorf("the cluster at the default endpoint has changed: %s%v, %v", errOut, policy.GetSet(), err)
	}
}

// paste is like network.paste, in a shell on the network of c.
func paste(t *testing.T, c *cluster.Cluster, text string) string {
	t.Helper()
	return (&network{t: t, host: c.Network().Host("127.0.9.9")}).paste(text)
}

// paste gives the commands of a text to a shell, in their order, and returns their output. A command that is broken
// across lines does not count.
func (n *network) paste(text string) (printed string) {
	n.t.Helper()
	n.t.Log("\n" + text)
	if strings.Contains(text, password) {
		n.t.Error("the text has the password")
	}
	for _, words := range commandsIn(n.t, text) {
		code, out, errOut := n.run("", words...)
		if code != exitOK {
			n.t.Fatalf("%q: %s%s", words, out, errOut)
		}
		printed += out
	}
	if n.local != nil {
		n.checkLocal()
	}
	return printed
}

// commandsIn returns the arguments of each call of upkeepctl in a text, as a shell would pass them.
func commandsIn(t *testing.T, text string) (commands [][]string) {
	t.Helper()
	for _, command := range regexp.MustCompile("`(upkeepctl [^`\n]*)`").FindAllStringSubmatch(text, -1) {
		words, err := shellWords(command[1])
		if err != nil {
			t.Fatalf("%s: %v", command[0], err)
		}
		commands = append(commands, words[1:])
	}
	return commands
}

// shellWords returns the words of all programs that a shell with the given variables runs for a line.
func shellWords(line string, variables ...string) (words []string, err error) {
	script, err := syntax.NewParser().Parse(strings.NewReader(line), "")
	if err != nil {
		return nil, err
	}
	record := func(_ context.Context, args []string) error {
		words = append(words, args...)
		return nil
	}
	shell, err := interp.New(interp.Env(expand.ListEnviron(variables...)),
		interp.ExecHandlers(func(interp.ExecHandlerFunc) interp.ExecHandlerFunc { return record }))
	if err != nil {
		return nil, err
	}
	err = shell.Run(context.Background(), script)
	return words, err
}

// connectionOf returns the flags that upkeepctl adds to printed commands if it is called with the given ones.
func connectionOf(t *testing.T, flags ...string) cmdline.Connection {
	a := newApp(nil, io.Discard, io.Discard)
	if code := a.run(context.Background(), append([]string{"version"}, flags...)); code != exitOK {
		t.Fatalf("%q: exit status %d", flags, code)
	}
	return a.connection
}

func TestRepeatedFlags(t *testing.T) {
	for given, want := range map[string]string{
		"-w json --command-timeout 1s":                  "",
		"--endpoints a:1 --endpoints [::1]:2,unix:///@": "--endpoints='a:1,[::1]:2,unix:///@'",
		"--endpoints http://u:s3cret@a:1":               "--endpoints=http://a:1",
		"-d example.com --insecure-discovery=false":     "--discovery-srv=example.com --insecure-discovery=false",
		`--cacert 'a b' --cert "it's" --key k`:          `--cacert='a b' --cert='it'\''s' --key=k`,
		"--user u:s3cret":                               "--user=u",
		"--user u --password s3cret":                    "--user=u",
		"--user u:v --password s3cret":                  `--user="${ETCDCTL_USER:?}" --password="${ETCDCTL_PASSWORD:?}"`,
		"--auth-jwt-token s3cret":                       `--auth-jwt-token="${ETCDCTL_AUTH_JWT_TOKEN:?}"`,
	} {
		words, err := shellWords("upkeepctl " + given)
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(connectionOf(t, words[1:]...), " "); got != want {
			t.Errorf("%s: %s, want %s", given, got, want)
		}
	}
}

// A command without its token might run as the user of a certificate.
func TestPastedCommandNeedsItsToken(t *testing.T) {
	line := "upkeepctl " + strings.Join(connectionOf(t, "--auth-jwt-token", password), " ")
	if words, err := shellWords(line); err == nil || words != nil {
		t.Errorf("without the variable, the shell runs %q", words)
	}
	if words, _ := shellWords(line, "ETCDCTL_AUTH_JWT_TOKEN=t"); !slices.Contains(words, "--auth-jwt-token=t") {
		t.Errorf("with the variable, the shell runs %q", words)
	}
}

func TestEachGlobalFlagIsRepeatedOrNot(t *testing.T) {
	others := strings.Fields("write-out hex debug password command-timeout keepalive-time keepalive-timeout " +
		"max-request-bytes max-recv-bytes")
	Root().PersistentFlags().VisitAll(func(flag *pflag.Flag) {
		if slices.Contains(connectionFlags, flag.Name) == slices.Contains(others, flag.Name) {
			t.Errorf("decide whether printed commands repeat --%s", flag.Name)
		}
	})
}

// The advice for CORRUPT names a member.
func TestPastedRebuild(t *testing.T) {
	for _, odd := range []string{"it's  \"a\" `b`\n", "--"} {
		inVirtualTime(t, func(t *testing.T, _ *network) {
			c := cluster.Start(t, namesBeginWith(odd))
			shell, endpoints := shellBesideACluster(t, c), "--endpoints="+c.Leader().ClientURL()
			c.Follower().RaiseAlarm(pb.AlarmType_CORRUPT)
			run := func(line string, flags ...string) string {
				code, out, errOut := shell.run(line, append(flags, endpoints)...)
				if code != exitOK {
					t.Fatalf("%s: %s", line, errOut)
				}
				return out
			}
			if json := run("maintenance status -w json"); !strings.Contains(json, " --disarm`") {
				t.Errorf("JSON has not kept its texts: %s", json)
			}
			status := run("maintenance status", "--user", "the operator:"+password)
			shell.paste(regexp.MustCompile("`upkeepctl maintenance rebuild .*").FindString(status))
			if len(c.Alarms()) > 0 {
				t.Errorf("the alarm is still raised after:\n%s", status)
			}
		})
	}
}

// Commands in errors, warnings and hints have the flags, too.
func TestEachOutputRepeatsTheFlags(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, _ *network) {
		c := cluster.Start(t, cluster.Members(1))
		shell, endpoints := shellBesideACluster(t, c), "--endpoints="+c.Leader().ClientURL()
		for _, words := range [][]string{
			{"limit"}, {"maintenance", "pause"}, {"maintenance", "run", "defrag", "--cluster"},
			{"restore", "--online", "--from", "backups"},
			{"check", "perf", "--prefix", "a b"}, {"check", "datascale", "--prefix=-a"},
		} {
			c.Put("a b", "v")
			c.Put("-a", "v")
			_, out, errOut := shell.run("", append(words, endpoints)...)
			commands := printedCommand.FindAllString(out+errOut, -1)
			lacks := func(command string) bool { return !strings.Contains(command, endpoints) }
			if len(commands) == 0 || slices.ContainsFunc(commands, lacks) {
				t.Errorf("%q prints: %s%s", words, out, errOut)
			}
			if words[0] == "check" && shell.paste(errOut) != "1\n" {
				t.Errorf("%s does not delete one key", commands)
			}
		}
	})
}

// The reason of a pause and the prefix of a limit are no commands, whatever they contain.
func TestUsersTextIsNoCommand(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, _ *network) {
		c := cluster.Start(t, cluster.Members(1))
		shell, endpoints := shellBesideACluster(t, c), "--endpoints="+c.Leader().ClientURL()
		planted := cmdline.Ctl("put planted yes") // with a mark
		for _, words := range [][]string{
			{"limit", "set", planted, "--bytes", "1KiB"}, {"put", planted, strings.Repeat("v", 2000)},
			{"maintenance", "pause", "--reason", planted}, {"maintenance", "status"},
			{"maintenance", "resume", "--reason", planted}, {"maintenance", "history"},
		} {
			synctest.Wait() // a limit of bytes applies only after its keys are counted
			_, out, errOut := shell.run("", append(words, endpoints)...)
			text := strings.Join(strings.Fields(out+errOut), " ")
			mustShow := words[0] == "put" || len(words) == 2
			if strings.Contains(text, "`upkeepctl put") || (mustShow && !strings.Contains(text, "put planted yes")) {
				t.Errorf("%q prints: %s", words, text)
			}
		}
	})
}

// Only upkeepctl gets the marks of commands, and it prints none.
func TestMarksStayHidden(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, _ *network) {
		c := cluster.Start(t)
		c.Follower().RaiseAlarm(pb.AlarmType_CORRUPT)
		shell, m := &network{t: t, host: c.Network().Host("127.0.9.9")}, c.Leader()
		status, err := m.UpkeepClient().Status(t.Context(), &upkeeppb.StatusRequest{})
		if err != nil {
			t.Fatal(err)
		}
		texts := []string{status.WayOut}
		for _, line := range []string{"maintenance status", "maintenance status -w json", "maintenance pause"} {
			_, out, _ := shell.run(line, "--endpoints="+m.ClientURL())
			texts = append(texts, out)
		}
		_, err = m.UpkeepClient().Run(t.Context(), &upkeeppb.RunRequest{Kind: schedulepb.Kind_DEFRAG})
		for _, text := range append(texts, fmt.Sprint(err)) {
			if !printedCommand.MatchString(text) || cmdline.Plain(text) != text ||
				strings.Contains(text, "without your") {
				t.Errorf("%q", text)
			}
		}
	})
}

// The commands in a plan go to the planned cluster only, although an alias may have put other endpoints in the line.
func TestAdoptRepeatsThePlannedEndpoints(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, _ *network) {
		c := cluster.Start(t, cluster.Members(1))
		shell, planned := &network{t: t, host: c.Network().Host("127.0.9.9")}, c.Leader().ClientURL()
		if code, _, errOut := shell.run("downgrade enable 3.6 --endpoints", planned); code != exitOK {
			t.Fatal(errOut)
		}
		want := "`upkeepctl downgrade cancel --endpoints=" + planned + " --dial-timeout=3s`"
		for _, other := range []string{"--endpoints=other:1", "--discovery-srv=other"} {
			_, out, errOut := shell.run("adopt --dial-timeout=3s --plan", planned, other)
			if !strings.Contains(out, want) {
				t.Errorf("with %s: %s%s", other, out, errOut)
			}
		}
	})
}
