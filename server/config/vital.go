package config

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
)

// A vital setting decides where the data is, or who gets in. A member that ignored one would serve an empty store, or
// serve strangers, and would look healthy. So it takes effect or stops the start, even where etcd would ignore it.

// isVital reports whether an option is a vital setting.
func (o *option) isVital() bool {
	switch o.name {
	case "data-dir", "wal-dir", "listen-peer-urls", "listen-client-urls", "listen-client-http-urls",
		"auth-token", "cors", "host-whitelist":
		return true
	}
	return o.section == securitySection && o.name != "self-signed-cert-validity"
}

// replaced is a flag or a variable of etcd beside a config file, which replaces it.
type replaced struct{ name, source, text string }

// noteReplaced records a flag or a variable that the config file replaces.
func (p *parser) noteReplaced(name, source, text string) {
	p.warn("setting has no effect: --config-file replaces etcd's flags and variables", "setting", source)
	if text != "" { // templates pass empty flags
		p.raw.replaced = append(p.raw.replaced, replaced{name, source, text})
	}
}

// checkReplaced returns an error if the config file has changed the effect of a vital flag or variable. Letting the
// flag win instead would move the data of a member that has run with the same settings on etcd.
//
// The configuration must be complete.
func (p *parser) checkReplaced() error {
	namesDir := !p.option("data-dir").given &&
		!slices.ContainsFunc(p.raw.replaced, func(r replaced) bool { return r.name == "data-dir" })
	var errs []error
	for _, r := range p.raw.replaced {
		o := p.option(r.name)
		if isVital := o.isVital() || (r.name == "name" && namesDir); !isVital || o.equals(r.text) {
			continue
		}
		choice := "the value that you mean"
		if r.name == "data-dir" || r.name == "wal-dir" || r.name == "name" {
			choice = "the value that leads to this member's data"
		}
		errs = append(errs, fmt.Errorf("%s is %q, but --config-file replaces etcd's flags and variables, so %s would "+
			"be %q: write %s into the file, and remove %[1]s", r.source, r.text, r.name, o.value(), choice))
	}
	return errors.Join(errs...)
}

// equals reports whether a text means the value that the option has.
func (o *option) equals(text string) bool {
	other := newParser().option(o.name)
	if other.Set(text) != nil {
		return false
	}
	if !o.path || o.value() == "" {
		return other.value() == o.value()
	}
	own, ownErr := filepath.Abs(o.value())
	meant, err := filepath.Abs(other.value())
	return ownErr == nil && err == nil && own == meant
}

// mistypedVital returns the vital option that is not set, although an unknown key or variable has nearly its name. It
// allows fewer mistakes than Nearest, because other programs have variables such as ETCD_CA_CERT_FILE. In a short
// name, two other letters make another word, as in ETCD_SSL_DIR and ETCD_WAL_DIR.
func (p *parser) mistypedVital(name string) *option {
	const mostMistakes, lettersPerMistake = 2, 5
	word := normalKey(name)
	if word == "ca-file" || word == "peer-ca-file" { // the names in etcd 3.3
		word = strings.TrimSuffix(word, "ca-file") + "trusted-ca-file"
	}
	o := p.option(Nearest(word, p.names()))
	if o == nil || !o.isVital() || o.given {
		return nil
	}
	if distance(word, o.name) > min(mostMistakes, max(1, len(o.name)/lettersPerMistake)) {
		return nil
	}
	return o
}
