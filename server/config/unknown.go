package config

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/upkeep-kv/upkeep/internal/lazyregexp"
	"github.com/upkeep-kv/upkeep/internal/textfile"
)

// This file decides what happens to a variable or a key that names no option. etcd ignores those, so one that may be
// meant for etcd, or for another program, only causes a warning. One that is meant for Upkeep, or for a vital setting
// (vital.go), stops the start.

// meant returns the option that the writer of an unknown name probably had in mind, or nil. exact reports whether the
// name is wrong only in its prefix.
func (p *parser) meant(name string) (o *option, exact bool) {
	word := withoutPrefix(normalKey(name))
	o = p.option(Nearest(word, p.names()))
	return o, o != nil && withoutPrefix(o.name) == word
}

// meantOwn returns the option of Upkeep for a name that resembles none, but is about backups or users, or nil. A
// cluster without them works as usual, so nobody would notice the mistake in time.
func (p *parser) meantOwn(name string) *option {
	switch subject, _, _ := strings.Cut(withoutPrefix(normalKey(name)), "-"); subject {
	case "backup", "backups":
		return p.option("upkeep-backup-to")
	case "users":
		return p.option("users-file")
	}
	return nil
}

// serviceVariable matches the variables that Kubernetes sets for each Service, such as one with the name upkeep-backup.
var serviceVariable = lazyregexp.New(`^\w+_(SERVICE_HOST=|SERVICE_PORT(_\w+)?=|PORT=\w+://|PORT_\d+_\w+=)`)

// unknownVariable returns an error or adds a warning for NAME=value. Call it when all options are set.
func (p *parser) unknownVariable(pair string) error {
	const unrecognized, field = "unrecognized environment variable", "environment-variable"
	name, value, _ := strings.Cut(pair, "=")
	mustApply := strings.HasPrefix(clean(name), "UPKEEP_")
	o, exact := p.meant(name)
	if o == nil && mustApply {
		o = p.meantOwn(name)
	}
	if vital := p.mistypedVital(name); vital != nil {
		o, mustApply = vital, true
	}
	switch value = clean(value); {
	case o == nil, o.noEnv, o.name == "version", serviceVariable.MatchString(pair):
		p.warn(unrecognized, field, name)
	case o.given && o.lastText == value: // as in a unit file with --data-dir=${UPKEEP_DATA_DIR}
	case value != "" && (mustApply || (exact && o.upkeepOnly)):
		return fmt.Errorf("environment variable %q is not a setting; did you mean %s? Rename or unset it",
			name, o.env())
	default:
		p.warn(unrecognized, field, name, "did-you-mean", o.env())
	}
	return nil
}

// unknownKey returns an error or adds a warning for a key of the config file. Call it when all options are set.
func (p *parser) unknownKey(name string, value textfile.Value) error {
	const ignored = "ignored an unknown key of the config file"
	if p.option(name) != nil { // a flag that has no meaning in the file
		p.warn(ignored, "key", name)
		return nil
	}
	if section := Nearest(name, securitySections()); section != "" && len(value.Fields) > 0 {
		return fmt.Errorf("unknown key; did you mean %s?", section)
	}
	if o := p.misplaced(name, value); o != nil {
		return fmt.Errorf("unknown key; did you mean %s, outside of any section?", o.name)
	}
	if o := p.mistypedVital(name); o != nil && !value.IsBlank() {
		return fmt.Errorf("unknown key; did you mean %s?", o.name)
	}
	ours := strings.HasPrefix(name, "upkeep")
	o, _ := p.meant(name)
	if o == nil {
		o = p.meantOwn(name)
	}
	switch {
	case o != nil && (ours || o.upkeepOnly):
		return fmt.Errorf("unknown key; did you mean %s?", o.name)
	case ours:
		return errors.New("unknown key; correct or remove it")
	case o != nil && !notInFile(o.name):
		p.warn(ignored, "key", name, "did-you-mean", o.name)
	default:
		p.warn(ignored, "key", name)
	}
	return nil
}

// misplaced returns a vital option, or one of Upkeep, that is indented below another key, or nil. The keys of a known
// section arrive here with its prefix, as in socket-users-file. An option that is set does not count, because it may be
// merged from an anchor.
func (p *parser) misplaced(name string, value textfile.Value) *option {
	for _, prefix := range []string{"", "peer-", "socket-", "discovery-"} {
		o := p.option(strings.TrimPrefix(name, prefix))
		if o != nil && !o.given && (o.upkeepOnly || (o.isVital() && !value.IsBlank())) {
			return o
		}
	}
	for _, inner := range slices.Sorted(maps.Keys(value.Fields)) {
		if o := p.misplaced(inner, value.Fields[inner]); o != nil {
			return o
		}
	}
	return nil
}

// secondDocument returns an error or adds a warning for the rest of a config file, which begins at a line.
func (p *parser) secondDocument(text string, first int) error {
	for i, line := range textfile.Lines(text) {
		key, _, _ := strings.Cut(line, ":")
		key = normalKey(key)
		o := p.option(key)
		mustApply := slices.Contains(securitySections(), key) || (o != nil && (o.upkeepOnly || o.isVital()))
		if i+1 >= first && mustApply {
			return fmt.Errorf("line %d: %s would be ignored, because it is in a second YAML document: remove the ---",
				i+1, key)
		}
	}
	p.warn("ignored the rest of the config file, which is a second YAML document: remove the ---",
		"line", fmt.Sprint(first))
	return nil
}
