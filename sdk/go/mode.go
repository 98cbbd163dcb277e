// Modes: who may hold a resource at the same time.

package kunci

import (
	"fmt"

	"kunci.example/kunci-client/internal/wire"
)

const permitsMax = 1_000_000

// A Mode says who may hold a resource at the same time.
type Mode string

// The modes. A later release may add more.
const (
	ModeExclusive Mode = "exclusive" // one holder; the default
	ModeShared    Mode = "shared"    // see Shared
	ModePermits   Mode = "permits"   // see Permits
)

// Shared asks for a lock that other shared holders may have at the same time, as readers do. The queue
// stays in order: a reader behind a waiting writer waits. There is no upgrade: a shared holder that
// asks for the exclusive lock waits for itself. Of Shared and [Permits], the last one given counts.
func Shared() Option { return func(o *options) { o.mode = &wire.Kind{Shared: true} } }

// Permits asks for count of a resource's total permits, with 1 ≤ count ≤ total ≤ 1,000,000. While anybody holds or
// waits with another total, or with [Shared], the error is [ErrRefused] with the code "other_mode".
//
// Permits limit load, but don't protect data: fencing can't stop a paused holder whose permits were granted to another
// client.
func Permits(count, total int) Option {
	return func(o *options) { o.mode = &wire.Kind{Permits: count, PermitsOf: total} }
}

func checkMode(mode *wire.Kind) error {
	if mode == nil || mode.Shared || 1 <= mode.Permits && mode.Permits <= mode.PermitsOf && mode.PermitsOf <= permitsMax {
		return nil
	}
	return fmt.Errorf("%d of %d permits can't be granted: expected 1 to the total, and a total of at most %d",
		mode.Permits, mode.PermitsOf, permitsMax)
}
