// The programs that campaign. Each prints when it begins and stops to lead.

package election

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os/signal"
	"syscall"
	"testing"
	"time"

	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/leaderelection"
	"sigs.k8s.io/controller-runtime/pkg/manager"

	"kunci.example/integrations/process"
	kunci "kunci.example/kunci-client"
	kuncik8s "kunci.example/kunci-kubernetes"
)

const (
	resource      = "controllers/billing"
	leaseDuration = 6 * time.Second
	// identity is the same for all candidates, which is the hardest case.
	identity = "pod"
)

func TestMain(m *testing.M) {
	process.Main(m, func(role string) error {
		ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
		defer stop()
		if role == "manager" {
			return runManager(ctx)
		}
		return runElector(ctx, role)
	})
}

func say(word string, lock *kuncik8s.Lock) {
	fmt.Println(word, lock.Lease().Token(), time.Now().UnixNano())
}

func runElector(ctx context.Context, role string) error {
	client, err := kunci.Connect(ctx, kunci.Config{})
	if err != nil {
		return err
	}
	lock, err := kuncik8s.New(client, kuncik8s.Config{Resource: resource, Identity: identity, TTL: 5 * time.Second})
	if err != nil {
		return err
	}
	leaderelection.RunOrDie(ctx, leaderelection.LeaderElectionConfig{
		Lock: lock, ReleaseOnCancel: role != "without release",
		LeaseDuration: leaseDuration, RenewDeadline: 3 * time.Second, RetryPeriod: 250 * time.Millisecond,
		Callbacks: leaderelection.LeaderCallbacks{
			OnStartedLeading: func(context.Context) { say("leads", lock) },
			OnStoppedLeading: func() { say("stopped", lock) },
			OnNewLeader: func(leader string) {
				if leader != identity && leader != "" {
					fmt.Println("follows", leader)
				}
			},
		},
	})
	select {} // the client lives on, and could go on renewing
}

func runManager(ctx context.Context) error {
	// A manager without controllers needs nothing from Kubernetes.
	kubernetes := httptest.NewServer(http.NotFoundHandler())
	defer kubernetes.Close()
	var options manager.Options
	options.Metrics.BindAddress = "0"
	mgr, lock, err := newManager(ctx, identity, &rest.Config{Host: kubernetes.URL}, options)
	if err != nil {
		return err
	}
	err = mgr.Add(manager.RunnableFunc(func(ctx context.Context) error {
		say("leads", lock)
		<-ctx.Done()
		say("stopped", lock)
		return nil
	}))
	if err == nil {
		fmt.Println("ended with", mgr.Start(ctx))
	}
	return err
}
