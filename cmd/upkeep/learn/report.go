package learn

import (
	"encoding/json"
	"errors"
	"os"
	"time"

	"github.com/upkeep-kv/upkeep/course/lab"
)

// record is a line of the report: one finished lab or mission.
type record struct {
	Lab     string `json:"lab,omitempty"` // label or file name
	Mission string `json:"mission,omitempty"`
	Title   string `json:"title"`
	// Finished is the time at which the lab ended, and Seconds is how long it took.
	Finished time.Time `json:"finished"`
	Seconds  int       `json:"seconds"`
	// Questions is the number of questions in the lab, without predictions. Answers is the number of answers to them,
	// including wrong ones.
	Questions int `json:"questions"`
	Answers   int `json:"answers"`
	// Skipped is the number of questions and repairs that the learner has left to the program.
	Skipped int `json:"skipped"`
}

// appendTo appends the record to a file, which it creates if necessary.
func (r record) appendTo(path string) error {
	line, err := json.Marshal(r)
	if err != nil {
		return err
	}
	file, err := os.OpenFile(path, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644) //nolint:gosec // other users may read the report
	if err != nil {
		return err
	}
	_, err = file.Write(append(line, '\n'))
	return errors.Join(err, file.Close())
}

// record returns the record of a lab that was started at the time begin and has just finished.
func (o *options) record(l *lab.Lab, score lab.Score, begin time.Time) record {
	now := time.Now()
	r := record{Lab: o.lab, Title: l.Title, Finished: now.UTC().Truncate(time.Second), Seconds: int(now.Sub(begin).Seconds()), Answers: score.Answers, Skipped: score.Skipped}
	if o.rescue {
		r.Lab, r.Mission = "", o.lab
	}
	for _, s := range l.Steps {
		if s.Kind == lab.Answer {
			r.Questions++
		}
	}
	return r
}
