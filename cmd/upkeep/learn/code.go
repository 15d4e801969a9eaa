package learn

import (
	"context"
	"strconv"
	"strings"

	"github.com/upkeep-kv/upkeep/course/etcdsource/gosource"
	"github.com/upkeep-kv/upkeep/course/lab"
)

// code prints a function from the list of sources, together with its counterpart in the other project. It downloads etcd's source if
// necessary.
func (t *terminal) code(ctx context.Context, number string) {
	files := t.session.State().Files
	n, err := strconv.Atoi(strings.TrimSpace(number))
	if err != nil || n < 1 || n > len(files) {
		t.say("code needs a number from 1 to %d.", len(files))
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	t.typing.Store(&cancel)
	defer t.typing.Store(nil)
	for _, f := range pairOf(files, n-1) {
		project := "Upkeep"
		if f.Etcd {
			project = "etcd"
		}
		t.say("\n%s\n%s", t.style.bold(project+": "+nameOf(f)), t.style.dim(f.URL))
		if module := missingModule(f); module != "" {
			t.say("Downloading %s ...", module)
			if err := gosource.Download(ctx, module); err != nil {
				t.say("%s", t.style.prose("The download has failed, so use the link. "+err.Error(), ""))
			}
			f.Source = sourceOf(lab.File{Etcd: true, Path: f.Path, Func: f.Func})
		}
		if f.Source != "" {
			t.say("\n%s", f.Source)
		}
	}
}

// pairOf returns files[i] and its counterpart, if it has one. Upkeep's file comes first. The counterpart of the second file of one project
// is the second file of the other one, and so on.
func pairOf(files []lab.FileState, i int) (pair []lab.FileState) {
	var ours, theirs []lab.FileState
	position := 0
	for j, f := range files {
		if f.Etcd {
			theirs = append(theirs, f)
		} else {
			ours = append(ours, f)
		}
		if j < i && f.Etcd == files[i].Etcd {
			position++
		}
	}
	for _, list := range [][]lab.FileState{ours, theirs} {
		if position < len(list) {
			pair = append(pair, list[position])
		}
	}
	return pair
}

func nameOf(f lab.FileState) string {
	if f.Func == "" {
		return f.Path
	}
	return f.Func + " in " + f.Path
}
