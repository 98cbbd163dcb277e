// This file keeps leases sorted by a time.

package renewer

import "time"

// children is how many places lie below each one. Four are as quick to compare as two, and halve the moves.
const children = 4

// An entry says where a lease is in one schedule.
type entry struct {
	lease  *lease
	index  int
	listed bool
}

// A place has its time beside its entry, because a visit to another lease usually misses the processor's cache.
type place struct {
	at time.Duration
	*entry
}

// A schedule is a heap with the earliest time first.
type schedule []place

func (s *schedule) set(e *entry, at time.Duration) {
	if !e.listed {
		e.index, e.listed = len(*s), true
		*s = append(*s, place{})
	}
	s.settle(place{at, e}, e.index)
}

func (s *schedule) remove(e *entry) {
	if !e.listed {
		return
	}
	end := len(*s) - 1
	last := (*s)[end]
	(*s)[end], e.listed = place{}, false
	*s = (*s)[:end]
	if last.entry != e {
		s.settle(last, e.index)
	}
}

func (s schedule) due(now time.Duration) bool { return len(s) > 0 && s[0].at <= now }

// walk visits the places at and below the index root that aren't later than until, in any order.
func (s schedule) walk(root int, until time.Duration, visit func(place)) {
	if root < len(s) && s[root].at <= until {
		visit(s[root])
		for child := range children {
			s.walk(children*root+1+child, until, visit)
		}
	}
}

// settle moves the free index up or down to where p belongs, and puts p there.
func (s schedule) settle(p place, free int) {
	for {
		next := (free - 1) / children
		if free == 0 || s[next].at <= p.at {
			if next = s.earliestChild(free); next >= len(s) || p.at <= s[next].at {
				break
			}
		}
		s[free] = s[next]
		s[free].index, free = free, next
	}
	s[free], p.index = p, free
}

// earliestChild returns an index beyond the schedule if the parent has no child.
func (s schedule) earliestChild(parent int) int {
	first := children*parent + 1
	earliest := first
	for child := first + 1; child < min(first+children, len(s)); child++ {
		if s[child].at < s[earliest].at {
			earliest = child
		}
	}
	return earliest
}
