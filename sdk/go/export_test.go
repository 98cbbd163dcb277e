// Exports internals for the tests of package kunci_test.

package kunci

import "time"

// SetSilenceMax shortens the wait for a silent HTTP response.
func (c *Client) SetSilenceMax(d time.Duration) { c.silenceMax = d }

// SetWaitingMax spares a test thousands of waiters. It is called before the first acquire.
func (c *Client) SetWaitingMax(n int) { c.cells.home.waiting = make(chan struct{}, n) }
