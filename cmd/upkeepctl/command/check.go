package command

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/backend/ownrecords"
	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/internal/datadir"
	"github.com/upkeep-kv/upkeep/internal/lazyregexp"
	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/proto/walpb"
	"github.com/upkeep-kv/upkeep/raftnode/snapfile"
	"github.com/upkeep-kv/upkeep/raftnode/wal"
	"github.com/upkeep-kv/upkeep/snapshot"
)

func newCheck(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:         "check <file or directory>",
		Args:        oneArgument,
		Annotations: map[string]string{takesPath: "yes"},
		Short:       "Checks a member's files, or a snapshot, for corruption",
		Long: `Checks a file for corruption, with one line per problem. It checks the pages
and records of a database, the checksum of a snapshot, the records of a WAL
segment (.wal), .snap files, and a member's small files such as lineage.json.
For a directory, such as a member's data directory, it checks all of these
files, except for the temporary files of a member or a restore that was
interrupted. Files are only read.

The commands below check a running cluster: its speed, and the memory that it
needs.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			info, err := os.Stat(args[0])
			if err != nil {
				return err
			}
			check := fileCheck{a.out}
			if info.IsDir() {
				return check.directory(cmd.Context(), args[0])
			}
			return check.file(cmd.Context(), args[0])
		},
	}
	cmd.AddCommand(newCheckPerf(a), newCheckDatascale(a))
	return cmd
}

// Suffixes of a member's files other than the database.
const (
	segmentSuffix  = ".wal"
	snapFileSuffix = ".snap"
)

// snapFileStart is the first byte of a .snap file, the protobuf tag of its checksum. No form of a snapshot has it.
const snapFileStart = 0x08

// snapFileName matches the names that a member gives to its .snap files.
var snapFileName = lazyregexp.New(`^[0-9a-f]{16}-[0-9a-f]{16}\.snap$`)

// fileCheck checks files that no server is using, and prints the results to out.
type fileCheck struct{ out io.Writer }

// directory checks all files of a member in dir and its subdirectories. The segments of a log are checked together.
func (c fileCheck) directory(ctx context.Context, dir string) error {
	var damaged []string
	checked := 0
	check := func(err error) {
		if checked++; err != nil {
			damaged = append(damaged, err.Error())
		}
	}
	err := walkMember(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		name := entry.Name()
		switch {
		case entry.IsDir() && (name == snapshot.UnfinishedName || name == snapshot.AssemblyName) && path != dir:
			fmt.Fprintf(c.out, "%s is not checked: it belongs to an unfinished restore\n", path)
			return fs.SkipDir
		case !entry.IsDir() && isLeftover(path):
			fmt.Fprintf(c.out, "%s is not checked: it is temporary, and the next start removes it\n", path)
		case entry.IsDir():
			if segments, _ := vfs.Find(path, "*"+segmentSuffix); len(segments) > 0 {
				check(c.log(path, wal.Read))
			}
		case name == "db", strings.HasSuffix(name, ".db"), strings.HasSuffix(name, snapFileSuffix), isSmallFile(path):
			check(c.file(ctx, path))
		}
		return nil
	})
	switch {
	case err != nil:
		return err
	case checked == 0:
		return fmt.Errorf("%s contains no files of a member", dir)
	case len(damaged) > 0:
		return errors.New(strings.Join(damaged, "; "))
	}
	return nil
}

// walkMember is like filepath.WalkDir, but follows a symbolic link at dir, and those that replace a member's folders.
func walkMember(dir string, visit fs.WalkDirFunc) error {
	return filepath.WalkDir(dir+string(filepath.Separator), func(path string, entry fs.DirEntry, err error) error {
		switch name := filepath.Base(path); {
		case name == "lost+found" && errors.Is(err, fs.ErrPermission):
			return fs.SkipDir
		case err == nil && entry.Type() == fs.ModeSymlink && slices.Contains([]string{"member", "snap", "wal"}, name):
			return walkMember(path, visit)
		}
		return visit(strings.TrimSuffix(path, string(filepath.Separator)), entry, err)
	})
}

// isLeftover reports whether path is a temporary file of a member. Outside of a member's directory, the name of a file
// has no meaning: tmp.db may be a backup.
func isLeftover(path string) bool {
	abs, err := filepath.Abs(path)
	return err == nil && filepath.Base(filepath.Dir(abs)) == "snap" && datadir.IsTemporary(filepath.Base(abs))
}

// file checks one file. Its name or content determines the kind of check. The error names the file.
func (c fileCheck) file(ctx context.Context, path string) error {
	switch kind, err := kindOf(path); {
	case err != nil:
		return err
	case isSmallFile(path):
		return c.smallFile(path)
	case kind == segmentSuffix:
		return c.log(path, wal.ReadSegment)
	case kind == snapFileSuffix:
		return c.snapFile(path)
	}
	problems, freeList, err := problemsIn(ctx, path)
	if err != nil {
		return err
	}
	switch {
	case len(problems) > 0:
		return c.damaged(path, slices.Concat(problems, freeList)...)
	case len(freeList) > 0:
		fmt.Fprintln(c.out, strings.Join(freeList, "\n"))
		return errors.New(path + ": the data is sound, but the list of free pages is corrupt; " +
			"upkeep, a restore and `upkeepctl defrag --data-dir DIR` do not use this list, but etcd does and may overwrite data")
	}
	fmt.Fprintf(c.out, "%s is sound\n", path)
	return nil
}

// damaged prints the problems of a file, and returns an error with the name of the file.
func (c fileCheck) damaged(path string, problems ...string) error {
	fmt.Fprintln(c.out, strings.Join(problems, "\n"))
	return errors.New(path + " is corrupt")
}

// kindOf returns segmentSuffix for a log segment, snapFileSuffix for a .snap file, and "" for any other file. It
// recognizes a log segment even under another name, and a snapshot that an operator has named *.snap.
func kindOf(path string) (string, error) {
	suffix := filepath.Ext(path)
	if suffix == segmentSuffix || snapFileName.MatchString(filepath.Base(path)) {
		return suffix, nil
	}
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	head := make([]byte, 8<<10)
	n, _ := f.Read(head) // the check reads the file again and reports the error
	if wal.IsSegment(head[:n]) {
		return segmentSuffix, nil
	}
	if suffix == snapFileSuffix && head[0] == snapFileStart {
		return suffix, nil
	}
	return "", nil
}

// log checks a log or a single segment. For a log, the parameter read is wal.Read, and for a segment wal.ReadSegment.
func (c fileCheck) log(path string, read func(vfs.FS, string, func(wal.Record) error) (string, error)) error {
	var found logRange
	torn, err := read(vfs.OS{}, path, found.add)
	if err != nil {
		return c.damaged(path, err.Error())
	}
	text := "no entries"
	if last := found.tail.Last; found.first <= last && last > 0 {
		text = fmt.Sprintf("entries %d to %d", found.first, last)
	}
	if torn != "" {
		text += "; the end was never synced, and the next start removes it: " + torn
	}
	fmt.Fprintf(c.out, "%s is sound: %s\n", path, text)
	return nil
}

// logRange determines which entries a log contains.
type logRange struct {
	first uint64 // the index of the first entry, or 0 before the first one is read
	tail  wal.Tail
}

// add adds the next record of the log.
func (l *logRange) add(r wal.Record) error {
	var err error
	switch r.Type {
	case wal.TypeEntry:
		var entry raftpb.Entry
		if err = proto.Unmarshal(r.Data, &entry); err != nil {
			break
		}
		if index := entry.GetIndex(); l.first == 0 || index < l.first || index > l.tail.Last+1 {
			l.first = index
		}
		l.tail.Append(&entry)
	case wal.TypeState:
		var state raftpb.HardState
		err = proto.Unmarshal(r.Data, &state)
		l.tail.Commit(&state)
	case wal.TypeSnapshot:
		var state walpb.Snapshot
		if err = state.UnmarshalVT(r.Data); err == nil && l.tail.Replace(&state) {
			l.first = state.GetIndex() + 1
		}
	}
	if err != nil {
		return fmt.Errorf("%s at offset %d: %w", r.File, r.Offset, err)
	}
	return nil
}

func (c fileCheck) snapFile(path string) error {
	s, err := snapfile.Read(vfs.OS{}, path)
	if err != nil {
		return c.damaged(path, err.Error())
	}
	fmt.Fprintf(c.out, "%s is sound: index %d, term %d, %d members\n", path, s.Index, s.Term, len(s.Members))
	return nil
}

func isSmallFile(path string) bool {
	return slices.Contains(datadir.CheckedFiles(), filepath.Base(path))
}

func (c fileCheck) smallFile(path string) error {
	switch _, state, err := datadir.ReadChecked(vfs.OS{}, path); {
	case err != nil:
		return c.damaged(path, err.Error())
	case state == datadir.Corrected:
		return c.damaged(path, path+": one bit is wrong, and the next start corrects it")
	case state == datadir.Unchecked:
		fmt.Fprintf(c.out, "%s is not checked: an earlier release has written it without a checksum\n", path)
	default:
		fmt.Fprintf(c.out, "%s is sound\n", path)
	}
	return nil
}

// problemsIn checks a member's database, or a snapshot in any of its forms. It returns problems with the list of free
// pages separately, because they do not affect the data.
func problemsIn(ctx context.Context, path string) (problems, freeList []string, err error) {
	plain, remove, err := snapshot.Unpack(ctx, path)
	if err != nil {
		return nil, nil, err
	}
	defer func() { err = errors.Join(err, remove()) }()
	if problems, freeList, err = backend.Examine(ctx, plain); err != nil {
		return nil, nil, err
	}
	if len(problems) == 0 {
		if problems, err = corruptRecordsIn(ctx, plain); err != nil {
			return nil, nil, err
		}
	}
	// If a bit in a value has flipped, all pages are still valid. Only the checksum at the end of a snapshot reveals
	// such damage.
	switch err := snapshot.Verify(ctx, plain); {
	case errors.Is(err, snapshot.ErrHashMismatch):
		return append(problems, "the checksum does not match: the snapshot has changed since it was saved"), freeList, nil
	case errors.Is(err, snapshot.ErrMissingHash): // expected, because a member's own database has no checksum
	case err != nil && len(problems) == 0:
		return nil, nil, err
	}
	return problems, freeList, nil
}

// corruptRecordsIn describes those of Upkeep's own records from which a member could not start.
func corruptRecordsIn(ctx context.Context, path string) (problems []string, err error) {
	f, err := backend.OpenFile(ctx, path)
	if err != nil {
		return nil, err
	}
	err = f.Scan(schema.Upkeep, nil, nil, func(key, value []byte) error {
		if ownrecords.IsCorrupt(key, value) {
			problems = append(problems, fmt.Sprintf(
				"bucket upkeep: the record %q cannot be decoded; a restore drops it, and keeps all keys", key))
		}
		return nil
	})
	return problems, errors.Join(err, f.Close())
}
