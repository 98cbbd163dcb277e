// This file brings a final refusal to the program, because client-go only logs an error and tries again for ever.

package kuncik8s

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	kunci "kunci.example/kunci-client"
)

// unheardMax is how long a call may be refused again and again in a program that doesn't run Start.
const unheardMax = 5 * time.Second

// A call is one of the two requests of a campaign. One may succeed each time while the other is refused.
type call int

const (
	readCall call = iota
	lockCall
)

// refusals has the final refusals of one campaign.
type refusals struct {
	unheard chan error // for Start; it has room for one

	mu          sync.Mutex
	hasListener bool
	since       [2]time.Time // by call; zero unless its last result was a final refusal
}

func (r *refusals) listen() <-chan error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.hasListener = true
	return r.unheard
}

// note takes the result of a call.
func (r *refusals) note(c call, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !isFinal(err) {
		r.since[c] = time.Time{}
		return
	}
	select {
	case r.unheard <- err:
	default:
	}
	if r.since[c].IsZero() {
		r.since[c] = time.Now()
	}
	// A program that has closed its client is ending by itself.
	if !r.hasListener && time.Since(r.since[c]) >= unheardMax && !errors.Is(err, kunci.ErrClosed) {
		exit(err)
	}
}

func isFinal(err error) bool {
	var failure *kunci.Error
	if errors.As(err, &failure) {
		// A grant that was lost before its confirmation leaves the candidate in the election.
		return failure.Retry == kunci.RetryNever && failure.Kind != kunci.ErrLost
	}
	return errors.Is(err, kunci.ErrInvalid)
}

// nameSetting adds to a refusal the setting that has caused it.
func nameSetting(err error, config Config, leaseDuration time.Duration) error {
	var failure *kunci.Error
	switch {
	case !errors.As(err, &failure):
		return err
	case failure.Code == "out_of_policy" && strings.Contains(err.Error(), "lock-delay"):
		return fmt.Errorf("%w; a LeaseDuration of %v needs a lock-delay of %v: use less, or run `kunci policy lockDelayMsMax=%v`",
			err, leaseDuration, lockDelay(leaseDuration), lockDelay(leaseDuration))
	case failure.Code == "out_of_policy":
		return fmt.Errorf("%w; Config.TTL is %v: change it, or ttlMsMin or ttlMsMax with `kunci policy`", err, config.TTL)
	case failure.Code == "forbidden" || failure.Code == "unauthenticated":
		return fmt.Errorf("%w; give the client an access token (KUNCI_ACCESS_TOKEN_FILE) with the rights lock and read for %q",
			err, config.Resource)
	case failure.Kind == kunci.ErrInvalid:
		return fmt.Errorf("%w; check Config.Resource, Config.Identity (the owner) and Config.Metadata", err)
	default:
		return err
	}
}
