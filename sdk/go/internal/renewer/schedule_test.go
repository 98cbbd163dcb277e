package renewer

import (
	"testing"
	"time"
)

func TestAScheduleAgreesWithAPlainMapAfterAnyChanges(t *testing.T) {
	var s schedule
	entries, model := make([]entry, 61), map[*entry]time.Duration{}
	for step, random := 0, int64(1); step < 3000; step++ {
		random = random * 48271 % 2147483647
		e, until := &entries[random%61], time.Duration(random%100)
		if random%3 == 0 {
			s.remove(e)
			delete(model, e)
		} else {
			s.set(e, until)
			model[e] = until
		}
		found := map[*entry]bool{}
		s.walk(0, until, func(p place) { found[p.entry] = true })
		for e, at := range model {
			if s[e.index].at != at || found[e] != (at <= until) || s[0].at > at || len(s) != len(model) {
				t.Fatalf("the entry at %v is wrong after step %d", at, step)
			}
		}
	}
}
