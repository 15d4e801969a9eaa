package main

// briefHelp is the answer to -h in a terminal. It fits into 24 lines of 80 columns, together with the next prompt.
const briefHelp = `Usage:
  upkeep [flags]          run a member, by default alone and on port 2379
  upkeep local            run a whole cluster on this machine, with a prompt
  upkeep learn            learn how the store works, in labs
  upkeep config [flags]   print the effective settings

The main flags for maintenance, with examples:
  --auto-compaction-retention=1h
    Delete the revisions that are older than this. By default, all are kept.
  --upkeep-defrag-rule='gain > 500MiB'
    Choose when a member shrinks its file. Members do so one at a time.
  --quota-backend-bytes=8GiB
    Raise the NOSPACE alarm, which stops puts, at this size instead of 2 GiB.
  --auto-recover-nospace
    Make room before the quota is reached, and recover from the alarm.
  --upkeep-backup-to=/mnt/backups
    Save snapshots, and the changes between them. By default, none are saved.

Run upkeep --help for all commands and flags.
`
