package command

import (
	"context"
	"errors"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/upkeep-kv/upkeep/internal/weekly"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/server/config/policy"
	"github.com/upkeep-kv/upkeep/server/config/rule"
)

func newMaintenancePolicy(a *app) *cobra.Command {
	cmd := &cobra.Command{Use: "policy", Short: "Shows and changes the policy for automatic maintenance"}
	cmd.AddCommand(
		&cobra.Command{
			Use: "get", Short: "Shows the current policy and its source", Args: noArguments,
			RunE: func(cmd *cobra.Command, _ []string) error {
				return a.maintainBy(cmd, func(ctx context.Context, c *maintenanceCall) error {
					r, err := c.GetPolicy(ctx, &upkeeppb.GetPolicyRequest{})
					if err != nil {
						return err
					}
					return c.out.Policy(r)
				})
			},
		},
		newPolicySet(a),
		&cobra.Command{
			Use: "reset", Short: "Removes the policy, so that the members' flags apply again", Args: noArguments,
			RunE: func(cmd *cobra.Command, _ []string) error {
				return a.maintainBy(cmd, func(ctx context.Context, c *maintenanceCall) error {
					r, err := c.SetPolicy(ctx, &upkeeppb.SetPolicyRequest{})
					if err != nil {
						return err
					}
					return c.out.PolicySet(r)
				})
			},
		},
	)
	return cmd
}

// policyFlags are the settings of a policy. Only the flags that were given change it.
type policyFlags struct {
	defrag, moveLeader, compactFirst, recover                    bool
	backup, backupCompress, backupVerify                         bool
	rule, window, backupTo, backupWindow                         string
	minInterval, settle, checkInterval                           time.Duration
	backupFullInterval, backupIncrementalInterval, backupKeepAge time.Duration
	keepRevisions, backupKeepBytes                               int64
	backupKeepCount, voters                                      int32
	replaceAfter, retention                                      time.Duration
	quota                                                        int64
	members                                                      string
}

// register adds the flags, grouped by the parts of the policy.
func (f *policyFlags) register(flags *pflag.FlagSet) {
	flags.SortFlags = false
	spanVar(flags, &f.retention, "retention", 0, "time for which history is kept; 0 stops automatic compaction")
	capacityVar(flags, &f.quota, "quota",
		"quota of each member, unless its --quota-backend-bytes is larger; 0 removes it")
	flags.BoolVar(&f.defrag, "defrag", false, "defragment members automatically, as --rule says")
	flags.StringVar(&f.rule, "rule", "", "condition for defragmenting a member")
	spanVar(flags, &f.minInterval, "min-interval", 0, "minimum time between two defragmentations of a member")
	flags.StringVar(&f.window, "window", "",
		"schedule for defragmentations: periods, separated by semicolons; empty means any time")
	flags.BoolVar(&f.moveLeader, "move-leader", false, "transfer leadership before the leader is defragmented")
	flags.BoolVar(&f.compactFirst, "compact-first", false, "first compact the history as far as the retention allows")
	flags.BoolVar(&f.backup, "backup", false, "take backups automatically")
	flags.StringVar(&f.backupTo, "backup-to", "", "directory or s3:// location of the backups; empty means none")
	spanVar(flags, &f.backupFullInterval, "backup-full-interval", 0, "time between two full backups")
	spanVar(flags, &f.backupIncrementalInterval, "backup-incremental-interval", 0, "time between two backups of any kind")
	flags.StringVar(&f.backupWindow, "backup-window", "",
		"schedule for backups: periods, separated by semicolons; empty means any time")
	wholeVar(flags, &f.backupKeepCount, "backup-keep-count", "number of full backups to keep; 0 means all")
	spanVar(flags, &f.backupKeepAge, "backup-keep-age", 0, "how far back a restore must remain possible; 0 means forever")
	capacityVar(flags, &f.backupKeepBytes, "backup-keep-bytes", "maximum total size of the backups; 0 means no limit")
	flags.BoolVar(&f.backupCompress, "backup-compress", false, "compress backups")
	flags.BoolVar(&f.backupVerify, "backup-verify", false, "verify each full backup by restoring it")
	spanVar(flags, &f.checkInterval, "check-interval", 0, "time between two corruption checks; 0 means never")
	flags.BoolVar(&f.recover, "auto-recover-nospace", false, "recover from the NOSPACE alarm automatically")
	wholeVar(flags, &f.keepRevisions, "recover-keep-revisions",
		"number of revisions that a recovery keeps if no retention is configured")
	spanVar(flags, &f.settle, "settle", 0, "pause between two maintenance tasks, unless they prevent or end NOSPACE")
	wholeVar(flags, &f.voters, "voters",
		"number of voters to keep, by promoting, replacing and removing members; 0 means none of this")
	spanVar(flags, &f.replaceAfter, "replace-after", 0, "how long a voter must have been unreachable before it is replaced")
	flags.StringVar(&f.members, "members", "", "members to promote, replace and remove: \"joined\" for those started with --join, or \"all\"")
}

func newPolicySet(a *app) *cobra.Command {
	var f policyFlags
	cmd := &cobra.Command{
		Use:   "set",
		Short: "Changes the policy of the whole cluster",
		Long: `Changes the policy of the whole cluster. Settings that are not given keep their
values. The policy is replicated.

The policy has eight parts: retention, quota, defrag, backup, check, recover,
settle and voters. Once a part has been changed, it replaces the corresponding
flags of the members until "policy reset", except that the larger quota wins.
For the other parts, the flags still apply. There are no flags for voters. A
rule is tested against the members' current state before it is accepted.

With --voters, the cluster replaces lost voters by learners that have caught up,
and changes the number of voters if necessary. Without --members, this applies
to the members that were started with --join or, if there are none, to all.`,
		Example: `  upkeepctl maintenance policy set --retention 1h --quota 8GiB
  upkeepctl maintenance policy set --rule 'free > 1GiB || quota_used > 80%'
  upkeepctl maintenance policy set --window 'Mon-Fri 01:00-05:00 UTC'
  upkeepctl maintenance policy set --backup-to /srv/backups --backup-incremental-interval 1m
  upkeepctl maintenance policy set --voters 3 --replace-after 10m`,
		Args: noArguments,
	}
	f.register(cmd.Flags())
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		given := false
		cmd.LocalFlags().VisitAll(func(flag *pflag.Flag) { given = given || flag.Changed })
		if !given {
			return badArgs("nothing to change; set at least one flag, see `upkeepctl maintenance policy set --help`")
		}
		if err := f.check(cmd); err != nil {
			return err
		}
		return a.maintainBy(cmd, func(ctx context.Context, c *maintenanceCall) error {
			now, err := c.GetPolicy(ctx, &upkeeppb.GetPolicyRequest{})
			if err != nil {
				return err
			}
			changed := f.change(cmd, now)
			remark, err := f.chooseMembers(ctx, cmd, c, now.Set.GetMembers() == nil, changed.Members)
			if err != nil {
				return err
			}
			r, err := c.SetPolicy(ctx, &upkeeppb.SetPolicyRequest{Policy: changed})
			if err != nil {
				return err
			}
			if err := c.out.PolicySet(r); err != nil {
				return err
			}
			return c.out.Remark(remark)
		})
	}
	return cmd
}

// check parses the rule and the windows before the server does. Its error marks the position of a mistake, whereas the
// server's error can only describe the mistake.
func (f *policyFlags) check(cmd *cobra.Command) error {
	if cmd.Flags().Changed("members") && f.members != "all" && f.members != "joined" {
		return badArgs("--members must be all or joined, not %q", f.members)
	}
	var place interface{ Pointed() string }
	_, err := rule.Parse(f.rule)
	if f.rule != "" && errors.As(err, &place) { // the server decides whether an empty rule is valid
		return badArgs("invalid rule\n%s", place.Pointed())
	}
	for _, text := range []string{f.window, f.backupWindow} {
		if _, err := weekly.Parse(text); errors.As(err, &place) {
			return badArgs("invalid schedule\n%s", place.Pointed())
		}
	}
	return nil
}

// change applies the given flags to the policy that was set last, and returns the result. See touch for parts that this
// policy does not contain.
func (f *policyFlags) change(cmd *cobra.Command, now *upkeeppb.GetPolicyResponse) *schedulepb.Policy {
	set := now.Set
	if set == nil {
		set = &schedulepb.Policy{}
	}
	given := cmd.Flags().Changed
	touch(&set.Defrag, now.Policy.GetDefrag(), given, map[string]func(*schedulepb.DefragPolicy){
		"defrag":        func(p *schedulepb.DefragPolicy) { p.Enabled = f.defrag },
		"rule":          func(p *schedulepb.DefragPolicy) { p.Rule = f.rule },
		"min-interval":  func(p *schedulepb.DefragPolicy) { p.MinInterval = int64(f.minInterval) },
		"window":        func(p *schedulepb.DefragPolicy) { p.Window = f.window },
		"move-leader":   func(p *schedulepb.DefragPolicy) { p.MoveLeader = f.moveLeader },
		"compact-first": func(p *schedulepb.DefragPolicy) { p.CompactFirst = f.compactFirst },
	})
	touch(&set.Backup, now.Policy.GetBackup(), given, map[string]func(*schedulepb.BackupPolicy){
		"backup": func(p *schedulepb.BackupPolicy) { p.Enabled = f.backup },
		"backup-to": func(p *schedulepb.BackupPolicy) {
			p.Destination = f.backupTo
			if !given("backup") {
				p.Enabled = f.backupTo != ""
			}
		},
		"backup-full-interval":        func(p *schedulepb.BackupPolicy) { p.FullInterval = int64(f.backupFullInterval) },
		"backup-incremental-interval": func(p *schedulepb.BackupPolicy) { p.IncrementalInterval = int64(f.backupIncrementalInterval) },
		"backup-window":               func(p *schedulepb.BackupPolicy) { p.Window = f.backupWindow },
		"backup-keep-count":           func(p *schedulepb.BackupPolicy) { p.KeepCount = f.backupKeepCount },
		"backup-keep-age":             func(p *schedulepb.BackupPolicy) { p.KeepAge = int64(f.backupKeepAge) },
		"backup-keep-bytes":           func(p *schedulepb.BackupPolicy) { p.KeepBytes = f.backupKeepBytes },
		"backup-compress":             func(p *schedulepb.BackupPolicy) { p.Compress = f.backupCompress },
		"backup-verify":               func(p *schedulepb.BackupPolicy) { p.SkipVerify = !f.backupVerify },
	})
	if given("backup-keep-count") {
		set.Backup.KeepCountIsDefault = false
	}
	policy.DropDefaultCount(set.Backup)
	touch(&set.Integrity, now.Policy.GetIntegrity(), given, map[string]func(*schedulepb.IntegrityPolicy){
		"check-interval": func(p *schedulepb.IntegrityPolicy) {
			p.Interval, p.Enabled = int64(f.checkInterval), f.checkInterval != 0
		},
	})
	touch(&set.Recover, now.Policy.GetRecover(), given, map[string]func(*schedulepb.RecoverPolicy){
		"auto-recover-nospace":   func(p *schedulepb.RecoverPolicy) { p.AutoRecoverNospace = f.recover },
		"recover-keep-revisions": func(p *schedulepb.RecoverPolicy) { p.KeepRevisions = f.keepRevisions },
	})
	if given("retention") {
		set.Retention = new(int64(f.retention))
	}
	if given("quota") {
		set.Quota = f.quota
	}
	if given("settle") {
		set.Settle = new(int64(f.settle))
	}
	touch(&set.Members, now.Policy.GetMembers(), given, map[string]func(*schedulepb.MembersPolicy){
		"voters":        func(p *schedulepb.MembersPolicy) { p.Voters = f.voters },
		"replace-after": func(p *schedulepb.MembersPolicy) { p.ReplaceAfter = int64(f.replaceAfter) },
		"members":       func(p *schedulepb.MembersPolicy) { p.All = f.members == "all" },
	})
	return set
}

// chooseMembers completes the part of a new policy that concerns members. If this part is new and --members was not given, it applies to all
// members unless some were started with --join. Otherwise, the command would have no effect. The remark tells the operator about this choice.
func (f *policyFlags) chooseMembers(
	ctx context.Context, cmd *cobra.Command, c *maintenanceCall, isNew bool, p *schedulepb.MembersPolicy,
) (remark string, err error) {
	given := cmd.Flags().Changed
	if p.GetVoters() == 0 && !given("voters") && (given("replace-after") || given("members")) {
		return "", badArgs("--replace-after and --members have no effect without a number of voters; add --voters")
	}
	if p.GetVoters() == 0 || !isNew || given("members") {
		return "", nil
	}
	plan, err := c.Plan(ctx, &upkeeppb.PlanRequest{})
	if err != nil {
		return "", err
	}
	joined := 0
	for _, f := range plan.Members {
		if f.Joined {
			joined++
		}
	}
	switch joined {
	case 0:
		p.All = true
		return "No member was started with --join, so the cluster may promote, replace and remove all members.", nil
	case len(plan.Members):
		return "", nil
	}
	return "The cluster only promotes, replaces and removes the members that were started with --join. To include the others, add " +
		"--members all.", nil
}

// touch applies the given flags to one part of a policy. If the policy does not contain this part yet, touch starts
// with the values that are currently in effect.
func touch[P any](part **P, current *P, given func(flag string) bool, changes map[string]func(*P)) {
	for flag, change := range changes {
		if !given(flag) {
			continue
		}
		if *part == nil {
			if *part = current; current == nil {
				*part = new(P)
			}
		}
		change(*part)
	}
}
