package explore

import (
	"encoding/xml"
	"fmt"
)

type junitSuite struct {
	XMLName  xml.Name    `xml:"testsuite"`
	Name     string      `xml:"name,attr"`
	Tests    int         `xml:"tests,attr"`
	Failures int         `xml:"failures,attr"`
	Errors   int         `xml:"errors,attr"`
	Skipped  int         `xml:"skipped,attr"`
	Cases    []junitCase `xml:"testcase"`
}

type junitCase struct {
	Class   string        `xml:"classname,attr"`
	Name    string        `xml:"name,attr"`
	Failure *junitMessage `xml:"failure"`
	Error   *junitMessage `xml:"error"`
	Skipped *junitMessage `xml:"skipped"`
}

type junitMessage struct {
	Message string `xml:"message,attr"`
	Text    string `xml:",chardata"`
}

// JUnit returns the report as JUnit XML, with a test case for each kind of fault. ended is the error of the search.
func (r Result) JUnit(repeat func(Trial) string, ended error) ([]byte, error) {
	suite := junitSuite{Name: "upkeep.explore"}
	for _, k := range r.Kinds {
		c := junitCase{Class: suite.Name, Name: k.Fault}
		switch verdict, detail := r.verdict(k); verdict {
		case Survived, Waited:
		case Broken:
			found := r.findingsOf(k.Fault)
			c.Failure = &junitMessage{Message: r.Findings[found[0]].Cause.Text}
			for _, i := range found {
				c.Failure.Text += r.Findings[i].describe(fmt.Sprint(i+1, ". "), repeat)
			}
			suite.Failures++
		default:
			c.Skipped = &junitMessage{Message: fmt.Sprintf("%s: %s", verdict, detail)}
			suite.Skipped++
		}
		suite.Cases = append(suite.Cases, c)
	}
	for _, a := range r.SetAside {
		skipped := &junitMessage{Message: "set aside: it " + a.Reason}
		suite.Cases = append(suite.Cases, junitCase{Class: suite.Name, Name: a.Test, Skipped: skipped})
		suite.Skipped++
	}
	if ended != nil {
		problem := &junitMessage{Message: "the search is incomplete", Text: ended.Error()}
		suite.Cases, suite.Errors = append(suite.Cases, junitCase{Class: suite.Name, Name: "search", Error: problem}), 1
	}
	suite.Tests = len(suite.Cases)
	text, err := xml.MarshalIndent(suite, "", "  ")
	return []byte(xml.Header + string(text) + "\n"), err
}
