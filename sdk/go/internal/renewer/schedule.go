// This file keeps leases sorted by a time.

package renewer

import (
	"container/heap"
	"time"
)

// An entry is the place of a lease in one schedule.
type entry struct {
	lease  *lease
	at     time.Duration
	index  int
	listed bool
}

// A schedule is a heap with the earliest entry first.
type schedule []*entry

func (s *schedule) set(e *entry, at time.Duration) {
	e.at = at
	if e.listed {
		heap.Fix(s, e.index)
	} else {
		heap.Push(s, e)
	}
}

func (s *schedule) remove(e *entry) {
	if e.listed {
		heap.Remove(s, e.index)
	}
}

func (s schedule) due(now time.Duration) bool { return len(s) > 0 && s[0].at <= now }

// walk visits the entries at and below the index root that aren't later than until, in any order.
func (s schedule) walk(root int, until time.Duration, visit func(*entry)) {
	if root < len(s) && s[root].at <= until {
		visit(s[root])
		s.walk(2*root+1, until, visit)
		s.walk(2*root+2, until, visit)
	}
}

func (s schedule) Len() int { return len(s) }

func (s schedule) Less(i, j int) bool {
	return s[i].at < s[j].at || s[i].at == s[j].at && s[i].lease.key < s[j].lease.key
}

func (s schedule) Swap(i, j int) {
	s[i], s[j] = s[j], s[i]
	s[i].index, s[j].index = i, j
}

func (s *schedule) Push(x any) {
	e := x.(*entry)
	e.index, e.listed = len(*s), true
	*s = append(*s, e)
}

func (s *schedule) Pop() any {
	last := len(*s) - 1
	e := (*s)[last]
	(*s)[last], e.listed = nil, false
	*s = (*s)[:last]
	return e
}
