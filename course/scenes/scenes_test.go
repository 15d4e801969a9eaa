package scenes

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// TestFalseStory: a script that the cluster does not follow is an error, and leaves no files behind.
func TestFalseStory(t *testing.T) {
	for want, play := range map[string]func(*attempt){
		`step 1: the event "end member=1" did not occur`:  func(t *attempt) { t.await("end member=1") },
		`step 2: get k returned "v" instead of "w"`:       func(t *attempt) { t.put("k", "v"); t.say("k is v."); t.get("k", 0, "w") },
		`step 2: the answer "c" is not among the choices`: func(t *attempt) { t.ask("Which?", "a", "b"); t.answer("c", "So it is.") },
	} {
		dir := t.TempDir()
		if _, err := (script{members: 1, play: play}).record(t.Context(), dir); err == nil || err.Error() != want {
			t.Errorf("got the error %v, want %s", err, want)
		}
		if left, _ := os.ReadDir(dir); len(left) > 0 {
			t.Errorf("%s: %v remains", want, left)
		}
	}
}

// TestSave: a page is written again if its words change, but not if only its footage does. Words stay text.
func TestSave(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "new")
	const markup = `</script><script>alert("footage":[)`
	for _, c := range []struct {
		text  string
		until int
		want  []string
	}{{"first", 1, []string{"a.html", Index}}, {"first", 2, nil}, {markup, 2, []string{"a.html", Index}}} {
		scene := Scene{story{Name: "a", Title: c.text, Steps: []step{{Text: c.text}}}, footage{Cues: []cue{{Until: c.until}}}}
		written, err := Save(Pages([]Scene{scene}), dir)
		if slices.Sort(written); err != nil || !slices.Equal(written, c.want) {
			t.Errorf("%+v: wrote %v, %v", c, written, err)
		}
	}
	if page, err := os.ReadFile(filepath.Join(dir, "a.html")); err != nil || bytes.Contains(page, []byte("<script>alert")) {
		t.Errorf("the page contains the words as markup, or is missing: %v", err)
	}
	if _, err := Save(Pages(nil), filepath.Join(dir, "a.html")); err == nil || !strings.Contains(err.Error(), "a.html") {
		t.Errorf("saving into a file: %v", err)
	}
}
