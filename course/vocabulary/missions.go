package vocabulary

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/upkeep-kv/upkeep/harness/verbs"
)

// OfOperators lists the words of the labs that also work in a mission, because the operators of a real cluster could do
// the same. Other commands, such as heal, would simply remove the fault.
var OfOperators = strings.Fields("status start stop restart kill pause resume wipe add remove promote lead " +
	"wait advance write verify etcd compact defrag disarm")

// insteadInMission says what to type for a word of the labs that a mission does not have.
var insteadInMission = map[string]string{
	"alarm":    "type alarm list, or disarm",
	"snapshot": "type snapshot save FILE",
	"restore":  "type snapshot restore FILE --data-dir=DIR",
	"retry":    "type the command itself, and repeat it",
	"every":    "type the command itself, and repeat it",
	"await":    "type the command itself; Ctrl-C ends it",
	"skip":     "type member solve",
	"back":     "leave it, and start it again",
	"again":    "leave it, and start it again",
}

// OfLabs returns the words that a learner may bring from the labs to a mission, apart from those in Client.
func OfLabs() []string {
	words := slices.AppendSeq(slices.Clone(OfOperators), maps.Keys(insteadInMission))
	for _, v := range verbs.Table {
		words = append(words, v.Name)
	}
	slices.Sort(words)
	return slices.Compact(words)
}

// CheckInMission returns an error that says what to type instead, if a mission does not allow a command of the labs.
func CheckInMission(words []string) error {
	switch word := words[0]; {
	case IsForClient(words) || !slices.Contains(OfLabs(), word):
		return nil
	case word == "defrag":
		// In a lab, this treats all members. That would win a mission without its lesson.
		if command, err := verbs.ParseLine(strings.Join(words, " ")); err == nil && command.Member == 0 {
			return errors.New("a defragmentation shrinks the file of one member; name it, as in: defrag 1")
		}
		return nil
	case slices.Contains(OfOperators, word):
		return nil
	case insteadInMission[word] != "":
		return fmt.Errorf("%s is not possible in a mission; %s", word, insteadInMission[word])
	default:
		return fmt.Errorf("%s is not possible in a mission; type member help", word)
	}
}
