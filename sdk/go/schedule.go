// Schedules: how often a job is to succeed.

package kunci

import (
	"errors"
	"fmt"
	"time"

	"kunci.example/kunci-client/internal/wire"
)

const (
	attemptsMax = 1000
	givePeriod  = "give its period, as in kunci.Every(24*time.Hour)"
)

// A Schedule tells [Client.RunOnce] how long a job stays done after a success. It has one of two types:
//
//   - [Every] is the job's period.
//   - A [time.Duration] keeps the job done until that long after its successful run began, as `kunci exec --at-least`
//     does. Such a job has no limit on its attempts.
//
// Both are at most closeMsMax of the cluster's policy.
type Schedule interface{ Milliseconds() int64 }

// Every is the [Schedule] of a job that is to succeed once in each period, as in Every(24*time.Hour). The period is
// the time from one start on a machine to its next, and at least 1 s.
type Every time.Duration

// Milliseconds returns the period in whole milliseconds.
func (e Every) Milliseconds() int64 { return time.Duration(e).Milliseconds() }

// Attempts sets how many runs a job with [Every] may have in one period, on all machines together: 1 to 1,000. The
// default is 3. Use 1 for work that must not be repeated even after a crash. Other calls refuse this option.
func Attempts(count int) Option { return func(o *options) { o.attempts = &count } }

// FailIfBusy keeps [Client.RunOnce] from standing by. If the job isn't done and can't run now, RunOnce returns an error
// that [IsNotFree] recognizes. Other calls ignore this option.
func FailIfBusy() Option { return func(o *options) { o.failIfBusy = true } }

// planStart checks the arguments of a job, and returns the acquire that starts it.
func (c *Client) planStart(resource string, schedule Schedule, opts []Option) (plan, *Error) {
	o := c.options(opts)
	job, err := jobOf(schedule, o.attempts)
	if err != nil {
		return plan{}, invalid(err)
	}
	if o.mode != nil {
		return plan{}, invalid(errors.New("a job that runs once needs an exclusive lock: leave out Shared and Permits"))
	}
	o.job, o.try = job, o.failIfBusy
	return o.plan(resource)
}

func jobOf(schedule Schedule, attempts *int) (*wire.Job, error) {
	switch schedule := schedule.(type) {
	case Every:
		job := &wire.Job{Every: time.Duration(schedule)}
		if job.Every <= 0 {
			return nil, fmt.Errorf("a job has a period of %v: give the time from one start to the next, "+
				"as in kunci.Every(24*time.Hour)", job.Every)
		}
		if attempts != nil {
			if job.Attempts = *attempts; job.Attempts < 1 || job.Attempts > attemptsMax {
				return nil, fmt.Errorf("a job has %d attempts: expected 1 to %d", job.Attempts, attemptsMax)
			}
		}
		return job, checkTime("period", job.Every)
	case time.Duration:
		if schedule <= 0 {
			return nil, fmt.Errorf("a job that stays done for %v would run on every machine: %s", schedule, givePeriod)
		}
		if attempts != nil {
			return nil, fmt.Errorf("a job's attempts are counted in a period: leave out Attempts, or %s", givePeriod)
		}
		return &wire.Job{AtLeast: schedule}, checkTime("time to stay done", schedule)
	default:
		return nil, fmt.Errorf("a job's schedule is a %T, and neither a kunci.Every nor a time.Duration: %s",
			schedule, givePeriod)
	}
}
