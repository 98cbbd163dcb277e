// Jobs that run on only one machine.

package kunci_test

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log"
	"log/slog"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	kunci "kunci.example/kunci-client"
	"kunci.example/kunci-client/kuncitest"
)

// reportVariable makes the test program call sendReport in place of the tests.
const reportVariable = "SEND_REPORT"

const daily = kunci.Every(24 * time.Hour)

func sendReport() {
	ran, err := kunci.RunOnce(background, "nightly-report", daily, func(context.Context, *kunci.Lock) error {
		return errOf(fmt.Print("sent "))
	})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(ran)
}

func succeed(context.Context, *kunci.Lock) error { return nil }
func fail(context.Context, *kunci.Lock) error    { return errOwn }

// runs starts the job "r", and checks that it was called.
func runs(t *testing.T, client *kunci.Client, job func(context.Context, *kunci.Lock) error, opts ...kunci.Option) error {
	t.Helper()
	ran, err := client.RunOnce(background, "r", daily, job, append(opts, long, kunci.RetryJobAfter(0))...)
	if !ran {
		t.Errorf("the job wasn't called: %v", err)
	}
	return err
}

// skips starts the job "r", and returns why it wasn't called.
func skips(t *testing.T, client *kunci.Client, opts ...kunci.Option) error {
	t.Helper()
	ran, err := client.RunOnce(background, "r", daily, fail, opts...)
	if ran {
		t.Error("the job was called")
	}
	return err
}

func TestOneOfThreeProcessesRunsTheJobAndALateOneSkipsIt(t *testing.T) {
	server, _ := fixture(t)
	outputs := make(chan string, 1)
	start := func() {
		cmd := exec.Command(os.Args[0])
		cmd.Env = append(os.Environ(), reportVariable+"=1", "KUNCI_ENDPOINTS="+server.Endpoint)
		output, _ := cmd.CombinedOutput()
		outputs <- string(output)
	}
	for range 3 {
		go start()
	}
	all := receive(t, outputs) + receive(t, outputs) + receive(t, outputs)
	equal(t, strings.Replace(all, "sent true\n", "", 1), "false\nfalse\n")
	start()
	equal(t, receive(t, outputs), "false\n")
}

func TestAScheduleThatCannotWorkIsRefusedBeforeAnythingIsSent(t *testing.T) {
	server, client := fixture(t)
	with := func(schedule kunci.Schedule, opts ...kunci.Option) error {
		return errOf(client.RunOnce(background, "r", schedule, succeed, opts...))
	}
	for words, err := range map[string]error{
		"is a <nil>":               with(nil),
		"is a *time.Duration":      with(new(time.Duration)),
		"period of 0s":             with(kunci.Every(0)),
		"period of -1h":            with(kunci.Every(-time.Hour)),
		"86400*time.Second":        with(kunci.Every(86400)),
		"out of range":             with(kunci.Every(1 << 62)),
		"for 0s would run":         with(time.Duration(0)),
		"for -1s would run":        with(-time.Second),
		"done of 600ns":            with(time.Duration(600)),
		"or leave out TZ":          with(daily, kunci.TZ("UTC")),
		"expression has 0 bytes":   with(kunci.Cron(" "), kunci.TZ("UTC")),
		"expression has 257 bytes": with(kunci.Cron(strings.Repeat("*", 257)), kunci.TZ("UTC")),
		"zone has 0 bytes":         with(kunci.Cron("@daily"), kunci.TZ("")),
		"failure of 10ns":          with(daily, kunci.RetryJobAfter(10)),
		"has 0 attempts":           with(daily, kunci.Attempts(0)),
		"has 1001 attempts":        with(daily, kunci.Attempts(1001)),
		"leave out Shared":         with(daily, kunci.Shared()),
		"needs an exclusive lock":  with(time.Hour, kunci.Permits(1, 2)),
	} {
		says(t, is(t, err, kunci.ErrInvalid), words)
	}
	equal(t, len(server.Journal().Entries), 0)
}

func TestAnErrorAPanicAndALossEachUseOneOfThreeAttempts(t *testing.T) {
	server, client := fixture(t)
	equal(t, runs(t, client, fail), errOwn)
	func() {
		defer func() { equal[any](t, recover(), errOwn) }()
		runs(t, client, func(context.Context, *kunci.Lock) error { panic(errOwn) })
	}()
	err := runs(t, client, func(_ context.Context, lock *kunci.Lock) error {
		server.Lose(lock)
		return nil
	})
	equal(t, errors.Is(is(t, err, kunci.ErrLost), kunci.ErrUnrecorded), false)
	used := is(t, skips(t, client), kunci.ErrAttemptsUsed)
	equal(t, kunci.IsNotFree(used) && used.Retry == kunci.RetryAfter && used.After > time.Hour, true)
}

func TestTheCauseOfAFailureIsTheTypeInsideTheWrappersOrAPanic(t *testing.T) {
	t.Parallel()
	node, client := scripted(t, usual)
	runs(t, client, func(context.Context, *kunci.Lock) error {
		return fmt.Errorf("report: %w", &fs.PathError{Err: errOwn})
	})
	says(t, node.got("R"), " cause=*fs.PathError ")
	defer func() {
		equal[any](t, recover(), errOwn)
		says(t, node.got("R"), " cause=panic ")
	}()
	runs(t, client, func(context.Context, *kunci.Lock) error { panic(errOwn) })
}

func TestTheScheduledTimeHasTheOffsetOfTheCalendarsZone(t *testing.T) {
	server, _ := fixture(t)
	for _, sessions := range []bool{false, true} {
		client := server.Connect(kunci.Config{}, kunci.Sessions(sessions))
		var scheduled time.Time
		equal(t, errOf(client.RunOnce(background, "r", kunci.Cron("@yearly"), func(_ context.Context, l *kunci.Lock) error {
			scheduled = l.ScheduledAt()
			return nil
		}, long, kunci.TZ("Asia/Tokyo"), kunci.Again())), nil)
		says(t, scheduled.Format(time.RFC3339), "-01-01T00:00:00+09:00")
	}
}

func TestOnlyAWaitThatTheClusterEndsMeansThatTheJobIsBusy(t *testing.T) {
	server, client := fixture(t)
	server.Hold("r")
	equal(t, kunci.IsNotFree(is(t, skips(t, client, kunci.Wait(time.Millisecond)), kunci.ErrTimedOut)), true)
	equal(t, kunci.IsNotFree(is(t, skips(t, client, kunci.FailIfBusy()), kunci.ErrHeld)), true)
	ctx, cancel := context.WithTimeout(background, 50*time.Millisecond)
	defer cancel()
	equal(t, kunci.IsNotFree(is(t, errOf(client.RunOnce(ctx, "r", daily, fail)), kunci.ErrTimedOut)), false)
	plain := errOf(client.Acquire(background, "r", kunci.Wait(time.Millisecond)))
	equal(t, kunci.IsNotFree(is(t, plain, kunci.ErrTimedOut)), false)
}

func TestASuccessIsRecordedAfterALongOutageAlthoughTheContextHasEnded(t *testing.T) {
	server, client := fixture(t)
	ctx, cancel := context.WithCancel(background)
	defer cancel()
	equal(t, errOf(client.RunOnce(ctx, "r", daily, func(context.Context, *kunci.Lock) error {
		cancel()
		server.NoLeader(7 * time.Second) // a plain release gives up after 5 s
		return nil
	}, long)), nil)
	equal(t, skips(t, client), nil)
}

func TestASuccessThatTheClusterRefusesIsUnrecordedAndKeepsItsCause(t *testing.T) {
	server, client := fixture(t)
	server.RefuseAnswers(kuncitest.Next{Op: kuncitest.Release}, "forbidden")
	err := is(t, runs(t, client, succeed), kunci.ErrUnrecorded, kunci.ErrRefused)
	equal(t, err.Retry, kunci.RetryNever)
	says(t, err, "the job r has succeeded, but that couldn't be recorded, so it may run again: forbidden")
}

func TestAJobThatReleasesItsOwnLockIsDoneOnlyWithAClosingTime(t *testing.T) {
	_, client := fixture(t)
	err := runs(t, client, func(_ context.Context, lock *kunci.Lock) error { return lock.Release() })
	says(t, is(t, err, kunci.ErrUnrecorded), "released its own lock")
	equal(t, runs(t, client, func(_ context.Context, lock *kunci.Lock) error {
		return lock.ReleaseAndStayClosed(time.Hour)
	}), nil)
	equal(t, skips(t, client), nil)
}

func TestTheHolderOfATransferredRunReportsItsSuccess(t *testing.T) {
	_, client := fixture(t)
	var lease kunci.Transferred
	equal(t, runs(t, client, func(_ context.Context, lock *kunci.Lock) (err error) {
		lease, err = lock.Transfer(kunci.NextHolder{Owner: "next"})
		return err
	}), nil)
	is(t, skips(t, client, kunci.FailIfBusy()), kunci.ErrHeld)
	lock, err := client.Adopt(background, lease)
	equal(t, err, nil)
	equal(t, lock.ReleaseAndStayClosed(time.Millisecond), nil)
	equal(t, skips(t, client), nil)
}

func TestASkipLogsUntilWhenTheJobIsDone(t *testing.T) {
	server, _ := fixture(t)
	var output strings.Builder
	client := server.Connect(kunci.Config{Logger: slog.New(slog.NewTextHandler(&output, nil))})
	for range 2 {
		equal(t, errOf(client.RunOnce(background, "r", 12*time.Hour, succeed, long)), nil)
	}
	says(t, &output, "a job is done")
	_, text, _ := strings.Cut(strings.TrimSpace(output.String()), " until=")
	until, err := time.Parse(time.RFC3339, text)
	equal(t, err, nil)
	equal(t, time.Until(until).Round(time.Hour), 12*time.Hour)
}
