// This file keeps the calls of a link in order until they are sent.

package links

// A queue is a list whose links are in the calls, so that adding one allocates nothing.
type queue struct{ first, last *call }

func (q *queue) push(c *call) {
	c.queued, c.previous = true, q.last
	if q.last == nil {
		q.first = c
	} else {
		q.last.next = c
	}
	q.last = c
}

func (q *queue) remove(c *call) {
	if c.previous == nil {
		q.first = c.next
	} else {
		c.previous.next = c.next
	}
	if c.next == nil {
		q.last = c.previous
	} else {
		c.next.previous = c.previous
	}
	c.queued, c.previous, c.next = false, nil, nil
}
