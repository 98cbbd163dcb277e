// Exports internals for the tests of package kunci_test.

package kunci

// SetWaitingMax spares a test thousands of waiters. It is called before the first acquire.
func (c *Client) SetWaitingMax(n int) { c.waiting = make(chan struct{}, n) }
