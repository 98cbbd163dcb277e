// Runs the scenarios of tests/vectors/renewer.txt.

package renewer

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

func TestTheRenewerFollowsTheRulesOfAllLibraries(t *testing.T) {
	content, err := os.ReadFile("../../../../tests/vectors/renewer.txt")
	var p *play
	for i, line := range strings.Split(string(content), "\n") {
		switch s := newStep(t, i+1, line); {
		case line == "" || line[0] == '#':
		case s.words[0] == "timing":
			s.checkTiming()
		case s.words[0] == "play":
			p = &play{facts: map[Key]Facts{}}
		default:
			p.step(s)
		}
	}
	if p == nil {
		t.Fatalf("found no play: %v", err)
	}
}

type step struct {
	t      *testing.T
	place  string
	words  []string
	values map[string]string
}

func newStep(t *testing.T, number int, line string) step {
	s := step{t, fmt.Sprintf("renewer.txt:%d: %s", number, line), strings.Fields(line), map[string]string{}}
	for _, word := range s.words {
		if name, value, ok := strings.Cut(word, "="); ok {
			s.values[name] = value
		}
	}
	return s
}

func (s step) expect(what string, got, want any) {
	if fmt.Sprint(got) != fmt.Sprint(want) {
		s.t.Fatalf("%s: %s is %v, want %v", s.place, what, got, want)
	}
}

func (s step) has(word string) bool { return slices.Contains(s.words, word) }

func (s step) number(text string) int {
	n, err := strconv.Atoi(text)
	s.expect("the error", err, nil)
	return n
}

func (s step) time(name string, otherwise time.Duration) time.Duration {
	if text, ok := s.values[name]; ok {
		return time.Duration(s.number(text)) * time.Millisecond
	}
	return otherwise
}

func (s step) keys() (keys []Key) {
	if s.words[1] == "sends" && s.words[2] == "none" {
		return nil
	}
	for _, span := range strings.Split(s.words[2], ",") {
		first, last, _ := strings.Cut(span, "-")
		for key, end := s.number(first), s.number(cmp.Or(last, first)); key <= end; key++ {
			keys = append(keys, Key(key))
		}
	}
	return keys
}

func (s step) timing() (Timing, error) {
	ttl := s.time("ttl", 0)
	return NewTiming(ttl, s.time("renew_every", ttl/3))
}

func (s step) checkTiming() {
	timing, err := s.timing()
	if s.expect("refused", err != nil, s.has("refused")); err != nil {
		return
	}
	for name, got := range map[string]time.Duration{
		"every": timing.RenewEvery, "answer_within": timing.AnswerWithin, "margin": timing.Margin(),
		"retry_after": timing.RetryAfter(), "doubt_after": timing.DoubtAfter(),
	} {
		s.expect(name, got.Milliseconds(), s.values[name])
	}
}

type play struct {
	Renewer
	now   time.Duration
	facts map[Key]Facts // as the renewer has reported them
}

func (p *play) note(changes []Change) {
	for _, change := range changes {
		p.facts[change.Key] = change.Facts
	}
}

func (p *play) wake() []Key {
	due, changes := p.Due(p.now)
	p.note(changes)
	return due
}

func (p *play) step(s step) {
	until, verb := time.Duration(s.number(s.words[0]))*time.Millisecond, s.words[1]
	at, wakes := p.WakeAt()
	for ; until > p.now && verb != "resume" && wakes && at < until; at, wakes = p.WakeAt() {
		p.now = max(p.now, at)
		s.expect("what was sent before", p.wake(), []Key{})
	}
	switch p.now = until; verb {
	case "resume":
	case "wakes":
		if s.expect("the wish to wake", wakes, s.values["at"] != "never"); wakes {
			s.expect("its time", at, s.time("at", 0))
		}
	case "sends":
		s.expect("the wish to wake", s.keys() == nil || wakes && at <= until, true)
		s.expect("what is sent", p.wake(), s.keys())
	case "close":
		// The client has no such step: a Go runtime doesn't end before its program does.
		for key := range p.facts {
			p.note(p.End(key, "closed"))
		}
	default:
		for _, key := range s.keys() {
			p.stepOfLease(s, key)
		}
	}
}

func (p *play) stepOfLease(s step, key Key) {
	told := p.Told
	if s.has("late") {
		told = p.ToldLate
	}
	renewed := Renewed{
		SentAt: s.time("sent", p.now), Remaining: s.time("remaining", s.time("ttl", 0)), Final: s.has("final"),
	}
	switch verb := s.words[1]; verb {
	case "keep":
		timing, err := s.timing()
		s.expect("the error", err, nil)
		p.facts[key] = p.Keep(key, timing, renewed, s.number(cmp.Or(s.values["jitter"], "0")))
	case "renewed":
		p.note(told(key, renewed, p.now))
	case "unanswered", "refused":
		p.note(told(key, Failed{s.number(s.values["connections"]), verb == "refused"}, p.now))
	case "ended":
		if s.has("unasked") {
			p.note(p.End(key, s.values["how"]))
		} else {
			p.note(told(key, Ended{s.values["how"]}, p.now))
		}
	case "forget":
		p.Forget(key)
	case "is":
		for name, want := range s.values {
			s.expect(name, seen(p.facts[key], p.now)[name], want)
		}
	default:
		s.t.Fatalf("%s: unknown step", s.place)
	}
}

func seen(f Facts, now time.Duration) map[string]any {
	state := func(loss string, uncertain bool) string {
		switch {
		case loss != "":
			return "lost"
		case uncertain:
			return "uncertain"
		default:
			return "held"
		}
	}
	return map[string]any{
		"state": state(f.LossAt(now), f.UncertainAt(now)), "pushed": state(f.Loss, f.Failing),
		"remaining": f.RemainingAt(now).Milliseconds(), "final": f.Final, "loss": cmp.Or(f.LossAt(now), "none"),
	}
}
