// Jobs that run on only one machine.

package kunci_test

import (
	"context"
	"fmt"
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

func sendReport() {
	ran, err := kunci.RunOnce(background, "nightly-report", 10*time.Minute, func(context.Context, *kunci.Lock) error {
		return errOf(fmt.Print("sent "))
	})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(ran)
}

func succeed(context.Context, *kunci.Lock) error { return nil }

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

func TestAJobThatFailsPanicsOrLosesItsLockLeavesTheResourceFree(t *testing.T) {
	server, client := fixture(t)
	runs := func(atLeast time.Duration, job func(context.Context, *kunci.Lock) error) error {
		t.Helper()
		ran, err := client.RunOnce(background, "r", atLeast, job, long)
		equal(t, ran, true)
		return err
	}
	equal(t, runs(time.Hour, func(context.Context, *kunci.Lock) error { return errOwn }), errOwn)
	func() {
		defer func() { equal[any](t, recover(), errOwn) }()
		runs(time.Hour, func(context.Context, *kunci.Lock) error { panic(errOwn) })
	}()
	is(t, runs(time.Hour, func(_ context.Context, lock *kunci.Lock) error {
		server.Lose(lock)
		return nil
	}), kunci.ErrLost)
	server.RefuseAnswers(kuncitest.Next{Op: kuncitest.Release}, "out_of_policy")
	equal(t, is(t, runs(time.Hour, succeed), kunci.ErrInvalid).Code, "out_of_policy")
	equal(t, runs(time.Hour, succeed), nil)
}

func TestASkipLogsUntilWhenTheResourceIsClosed(t *testing.T) {
	server, _ := fixture(t)
	var output strings.Builder
	client := server.Connect(kunci.Config{Logger: slog.New(slog.NewTextHandler(&output, nil))})
	for range 2 {
		equal(t, errOf(client.RunOnce(background, "r", 12*time.Hour, succeed)), nil)
	}
	_, text, _ := strings.Cut(strings.TrimSpace(output.String()), " until=")
	until, err := time.Parse(time.RFC3339, text)
	equal(t, err, nil)
	equal(t, time.Until(until).Round(time.Hour), 12*time.Hour)
}
