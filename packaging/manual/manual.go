// Package manual generates a manual page, in the format of man(7), from the definitions of a
// program's commands and flags:
//
//	manual.Write(w, commandline.Root(), manual.Heading{Version: "0.1.0", Date: released})
package manual

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/commandline"
)

// Heading is the text in the header and footer of a page.
type Heading struct {
	Version string
	Date    time.Time
}

// Write writes the manual page of a program and all its commands.
func Write(w io.Writer, program *cobra.Command, h Heading) error {
	p := &page{}
	name := program.Name()
	p.macro("TH", strings.ToUpper(name), "1", h.Date.Format(time.DateOnly), "Upkeep "+h.Version, "Upkeep")
	p.macro("SH", "NAME")
	p.line(name + ` \- ` + escape(strings.TrimSuffix(lowerFirst(program.Short), ".")))
	p.macro("SH", "SYNOPSIS")
	synopsis := " [flags] command"
	if program.Runnable() {
		synopsis = strings.TrimPrefix(program.UseLine(), name)
	}
	p.line(`\fB` + escape(name) + `\fR` + escape(synopsis))
	if program.Long != "" {
		p.macro("SH", "DESCRIPTION")
		p.text(program.Long)
	}
	p.macro("SH", "OPTIONS")
	p.flags(program)
	p.macro("SH", "COMMANDS")
	p.commands(program)
	p.macro("SH", "SEE ALSO")
	for _, other := range []string{"upkeep", "upkeepctl"} {
		if other != name {
			p.line(`\fB` + other + `\fR(1), https://github.com/upkeep\-kv/upkeep`)
		}
	}
	_, err := io.WriteString(w, p.String())
	return err
}

// page is the text of a page. Each macro is on a line of its own.
type page struct{ strings.Builder }

func (p *page) line(text string) { p.WriteString(text + "\n") }

func (p *page) macro(name string, arguments ...string) {
	p.WriteString("." + name)
	for _, a := range arguments {
		fmt.Fprintf(p, ` "%s"`, strings.ReplaceAll(escape(a), `"`, `\(dq`))
	}
	p.line("")
}

// text writes paragraphs. Indented lines are examples and remain unchanged.
func (p *page) text(text string) {
	example := false
	for line := range strings.SplitSeq(strings.TrimSpace(text), "\n") {
		if indented := strings.HasPrefix(line, " ") || strings.HasPrefix(line, "\t"); indented != example && line != "" {
			p.line(map[bool]string{true: ".nf", false: ".fi"}[indented])
			example = indented
		}
		if line == "" {
			p.macro("PP")
			continue
		}
		p.line(escape(line))
	}
	if example {
		p.line(".fi")
	}
}

// commands writes the commands below cmd. Each is followed by its own subcommands.
func (p *page) commands(cmd *cobra.Command) {
	for _, c := range cmd.Commands() {
		if c.Hidden || c.Name() == "help" {
			continue
		}
		if c.Runnable() {
			p.macro("SS", c.UseLine())
			p.text(description(c))
			p.flags(c)
		}
		p.commands(c)
	}
}

func description(c *cobra.Command) string {
	if c.Long != "" {
		return c.Long
	}
	return strings.TrimSuffix(c.Short, ".") + "."
}

// flags writes the flags of a command, with their section headings. It omits the flags that belong
// to the program itself.
func (p *page) flags(c *cobra.Command) {
	heading := ""
	c.LocalFlags().VisitAll(func(f *pflag.Flag) {
		if f.Name == "help" || c.HasParent() && (f.Hidden || c.Root().Flags().Lookup(f.Name) == f) {
			return
		}
		if in := strings.Join(f.Annotations[commandline.Section], ""); in != heading {
			p.macro("SS", in)
			heading = in
		}
		p.flag(f)
	})
}

func (p *page) flag(f *pflag.Flag) {
	value, usage := pflag.UnquoteUsage(f)
	p.macro("TP")
	name := `\fB` + escape("--"+f.Name) + `\fR`
	if f.Shorthand != "" {
		name = `\fB` + escape("-"+f.Shorthand) + `\fR, ` + name
	}
	if value != "" {
		name += ` \fI` + escape(value) + `\fR`
	}
	p.line(name)
	usage = strings.TrimSuffix(usage, ".") + "."
	if f.DefValue != "" && f.DefValue != "[]" && f.DefValue != "false" && f.DefValue != "0" {
		usage += " Default: " + f.DefValue + "."
	}
	if variable := f.Annotations[commandline.Environment]; variable != nil && variable[0] != "" {
		usage += " Environment: " + variable[0] + "."
	}
	p.line(escape(usage))
}

// escape returns text in a form that the formatter prints literally: dashes do not become hyphens,
// and no line starts a macro.
func escape(text string) string {
	text = strings.NewReplacer(`\`, `\e`, "-", `\-`, "\n", " ").Replace(text)
	if strings.HasPrefix(text, ".") || strings.HasPrefix(text, "'") {
		return `\&` + text
	}
	return text
}

func lowerFirst(text string) string { return strings.ToLower(text[:1]) + text[1:] }
