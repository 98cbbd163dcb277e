// Schedules, which say when a job is to succeed, and the other options of a job.

package kunci

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"
	"unicode/utf8"

	"kunci.example/kunci-client/internal/host"
	"kunci.example/kunci-client/internal/wire"
)

const (
	attemptsMax  = 1000
	cronBytesMax = 256
	tzBytesMax   = 64
	giveSchedule = `give its calendar or its period, as in kunci.Cron("0 5 * * *") or kunci.Every(10*time.Minute)`
)

// A Schedule tells [Client.RunOnce] when a job is to succeed. It has one of three types:
//
//   - [Cron] is the job's calendar.
//   - [Every] is the job's period.
//   - A [time.Duration] keeps the job done until that long after its successful run began, as `kunci exec --at-least`
//     does.
//
// The period and the duration are at most closeMsMax of the cluster's policy.
type Schedule interface{ Milliseconds() int64 }

// Cron is the [Schedule] of a job that is to succeed once for each time of a crontab's expression, as in
// Cron("0 5 * * *"). A sixth field in front gives seconds. The times are in this process's zone, unless [TZ] names one.
// Only the cluster evaluates the expression, and a start with a bad one gets [ErrInvalid].
type Cron string

// Milliseconds returns zero, because a calendar has no period.
func (Cron) Milliseconds() int64 { return 0 }

// Every is the [Schedule] of a job that is to succeed once in each period, as in Every(10*time.Minute). The period is
// the time from one start on a machine to its next, and at least 1 s. It is for interval timers, such as a
// [time.Ticker]. If the starts follow a calendar, use [Cron].
type Every time.Duration

// Milliseconds returns the period in whole milliseconds.
func (e Every) Milliseconds() int64 { return time.Duration(e).Milliseconds() }

// jobOptions are the options that only a job has.
type jobOptions struct {
	tz         *string
	attempts   *int
	retryAfter *time.Duration
	again      bool
}

// TZ sets the time zone of a job's [Cron], such as "Europe/Berlin". The default is that of the variable TZ, or else the
// machine's. If the machine doesn't name its zone, as on Windows, a calendar needs this option. Other calls refuse it.
func TZ(zone string) Option { return func(o *options) { o.tz = &zone } }

// Attempts sets how many runs a job may have for one scheduled time or period, on all machines together: 1 to 1,000.
// The default is 3. Use 1 for work that must not be repeated even after a crash. Other calls refuse this option.
func Attempts(count int) Option { return func(o *options) { o.attempts = &count } }

// RetryJobAfter sets the pause after a job's failed run, which may be zero. By default it is 10 s after the first
// failure of a period and a minute after each further one, or a tenth of the period if that is less. Other calls refuse
// this option.
func RetryJobAfter(d time.Duration) Option { return func(o *options) { o.retryAfter = &d } }

// Again runs a job even if it is done or has used its attempts, and leaves its schedule alone. Other calls refuse this
// option.
func Again() Option { return func(o *options) { o.again = true } }

// FailIfBusy keeps [Client.RunOnce] from standing by. If the job isn't done and can't run now, RunOnce returns an error
// that [IsNotFree] recognizes. Other calls ignore this option.
func FailIfBusy() Option { return func(o *options) { o.failIfBusy = true } }

// planStart checks the arguments of a job, and returns the acquire that starts it.
func (c *Client) planStart(resource string, schedule Schedule, opts []Option) (plan, *Error) {
	o := c.options(opts)
	o.job, o.try = &wire.Job{RetryAfter: o.retryAfter, Again: o.again}, o.failIfBusy
	if err := cmp.Or(o.setSchedule(schedule), o.setAttempts()); err != nil {
		return plan{}, invalid(err)
	}
	if o.mode != nil {
		return plan{}, invalid(errors.New("a job that runs once needs an exclusive lock: leave out Shared and Permits"))
	}
	return o.plan(resource)
}

func (o *options) setSchedule(schedule Schedule) error {
	if _, isCalendar := schedule.(Cron); o.tz != nil && !isCalendar {
		return errors.New("a time zone belongs to a calendar: give the job a kunci.Cron, or leave out TZ")
	}
	switch schedule := schedule.(type) {
	case Cron:
		return o.setCalendar(string(schedule))
	case Every:
		if o.job.Every, o.job.Terminal = time.Duration(schedule), host.HasTerminal(); schedule <= 0 {
			return fmt.Errorf("a job has a period of %v: give the time from one start to the next, "+
				"as in kunci.Every(10*time.Minute)", o.job.Every)
		}
		return checkTime("period", o.job.Every)
	case time.Duration:
		if o.job.AtLeast = schedule; schedule <= 0 {
			return fmt.Errorf("a job that stays done for %v would run on every machine: %s", schedule, giveSchedule)
		}
		return checkTime("time to stay done", schedule)
	default:
		return fmt.Errorf("a job's schedule is a %T, and no kunci.Cron, kunci.Every or time.Duration: %s",
			schedule, giveSchedule)
	}
}

func (o *options) setCalendar(cron string) error {
	if o.tz != nil {
		o.job.TZ = *o.tz
	} else if o.job.TZ = host.Zone(); o.job.TZ == "" {
		return errors.New(`this machine's time zone has no name: give one, as in kunci.TZ("Europe/Berlin")`)
	}
	// Crontabs align their columns, and that white space doesn't count towards the limit.
	o.job.Cron = strings.Join(strings.Fields(cron), " ")
	return cmp.Or(checkCalendarText("cron expression", o.job.Cron, cronBytesMax, "0 5 * * *"),
		checkCalendarText("time zone", o.job.TZ, tzBytesMax, "Europe/Berlin"))
}

func checkCalendarText(what, text string, bytesMax int, example string) error {
	if text == "" || len(text) > bytesMax || !utf8.ValidString(text) {
		return fmt.Errorf("a job's %s has %d bytes: expected 1 to %d bytes of UTF-8, such as %q",
			what, len(text), bytesMax, example)
	}
	return nil
}

func (o *options) setAttempts() error {
	if o.attempts != nil {
		if o.job.Attempts = *o.attempts; o.job.Attempts < 1 || o.job.Attempts > attemptsMax {
			return fmt.Errorf("a job has %d attempts: expected 1 to %d", o.job.Attempts, attemptsMax)
		}
	}
	if o.retryAfter != nil {
		return checkTime("pause after a failure", *o.retryAfter)
	}
	return nil
}
