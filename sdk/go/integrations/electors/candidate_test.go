// The program that campaigns. It needs only client-go, so that integrations.sh can build it with several versions.

package electors

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"reflect"
	"testing"
	"time"

	"k8s.io/client-go/tools/leaderelection"

	"kunci.example/integrations/process"
	kunci "kunci.example/kunci-client"
	"kunci.example/kunci-client/kuncitest"
	kuncik8s "kunci.example/kunci-kubernetes"
)

const (
	resource      = "controllers/billing"
	renewDeadline = 6 * time.Second
)

// A work says how the leader's work behaves.
type work string

const (
	heedsContext   work = "heeds its context"
	ignoresContext work = "ignores its context"
	// OnStartedLeading returns at once, and OnStoppedLeading never does. With Recovery the context then stays alive.
	isLeftBehind work = "is left behind"
)

// A program is a candidate. It lives on after its elector has returned, with its client open.
type program struct {
	Lease, TTL time.Duration
	Work       work
	Release    bool
	Option     string // a field of LeaderElectionConfig that only later versions have
}

func (p program) start(t *testing.T, server *kuncitest.Server) *process.Process {
	role, err := json.Marshal(p)
	if err != nil {
		t.Fatal(err)
	}
	return process.Start(t, string(role), server.Endpoint)
}

// needs skips a test whose option this version lacks, unless integrations.sh has said that it must be there.
func needs(t *testing.T, option string) {
	if _, has := reflect.TypeFor[leaderelection.LeaderElectionConfig]().FieldByName(option); has || option == "" {
		return
	}
	if os.Getenv("TEST_ALL_OPTIONS") != "" {
		t.Fatalf("this elector has no %s", option)
	}
	t.Skipf("this elector has no %s", option)
}

func TestMain(m *testing.M) {
	process.Main(m, func(role string) error {
		var p program
		if err := json.Unmarshal([]byte(role), &p); err != nil {
			return err
		}
		client, err := kunci.Connect(context.Background(), kunci.Config{})
		if err != nil {
			return err
		}
		lock, err := kuncik8s.New(client, kuncik8s.Config{Resource: resource, Identity: "pod", TTL: p.TTL})
		if err != nil {
			return err
		}
		leaderelection.RunOrDie(context.Background(), p.config(lock))
		select {}
	})
}

func (p program) config(lock *kuncik8s.Lock) leaderelection.LeaderElectionConfig {
	lead := func(ctx context.Context) {
		fmt.Println("leads")
		if <-ctx.Done(); p.Work == ignoresContext {
			select {}
		}
		fmt.Println("stopped", time.Now().UnixNano())
	}
	config := leaderelection.LeaderElectionConfig{
		Lock: reportingLock{lock}, ReleaseOnCancel: p.Release,
		LeaseDuration: p.Lease, RenewDeadline: renewDeadline, RetryPeriod: 500 * time.Millisecond,
		Callbacks: leaderelection.LeaderCallbacks{OnStartedLeading: lead, OnStoppedLeading: func() {}},
	}
	if p.Work == isLeftBehind {
		config.Callbacks.OnStartedLeading = func(ctx context.Context) { go lead(ctx) }
		config.Callbacks.OnStoppedLeading = func() { select {} }
	}
	switch field := reflect.ValueOf(&config).Elem().FieldByName(p.Option); field.Kind() {
	case reflect.Pointer:
		field.Set(reflect.New(field.Type().Elem()))
	case reflect.Bool:
		field.SetBool(true)
	}
	return config
}

// A reportingLock prints the elector's events after the first.
type reportingLock struct{ *kuncik8s.Lock }

func (l reportingLock) RecordEvent(event string) {
	if l.Lock.RecordEvent(event); event != "became leader" {
		fmt.Println("elector", event)
	}
}
