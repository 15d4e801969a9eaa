package replay

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
)

var mutexType = regexp.MustCompile(`\bsync\.((RW)?Mutex|Once)\b`)

// replaceLocks lets the code of a member use the locks of package simlock. It writes the edited files to dir, and adds
// them to replaced. If replaced already has a file, that version is edited. All lines keep their numbers.
func replaceLocks(replaced map[string]string, dir string) error {
	const files = `{{if and .Module .Module.Main}}{{range .GoFiles}}{{$.Dir}}/{{.}}{{"\n"}}{{end}}{{end}}`
	out, err := exec.Command("go", "list", "-deps", "-f", files, module+"/server").Output()
	if err != nil {
		return fmt.Errorf("listing the files of the server: %w", err)
	}
	for i, file := range strings.Split(strings.TrimSpace(string(out)), "\n") {
		file = filepath.Clean(file)
		source, err := os.ReadFile(cmp.Or(replaced[file], file))
		if err != nil {
			return err
		}
		text := string(source)
		if !mutexType.MatchString(text) || !strings.Contains(text, `"sync"`) {
			continue
		}
		text = mutexType.ReplaceAllString(text, "simlock.$1")
		text = strings.Replace(text, "\nimport ", "\nimport \""+module+"/tests/support/simlock\"; import ", 1)
		text += "\nvar _ sync.Locker = (*simlock.Mutex)(nil) // uses both imports\n"
		replaced[file] = filepath.Join(dir, fmt.Sprintf("locks-%d.go", i))
		if err := os.WriteFile(replaced[file], []byte(text), 0o600); err != nil {
			return err
		}
	}
	return nil
}
