// Package election has the example of kubernetes/README.md, and tests that module.
package election

import (
	"context"

	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/manager"

	kunci "kunci.example/kunci-client"
	kuncik8s "kunci.example/kunci-kubernetes"
)

func newManager(ctx context.Context, candidate kuncik8s.Config, config *rest.Config, options manager.Options) (manager.Manager, *kuncik8s.Lock, error) {
	client, err := kunci.Connect(ctx, kunci.Config{}) // reads KUNCI_ENDPOINTS
	if err != nil {
		return nil, nil, err
	}
	lock, err := kuncik8s.New(client, candidate) // such as {Resource: "controllers/billing", Identity: podName}
	if err != nil {
		return nil, nil, err
	}
	options.LeaderElection = true
	options.LeaderElectionResourceLockInterface = lock
	options.LeaderElectionReleaseOnCancel = true
	mgr, err := manager.New(config, options)
	if err != nil {
		return nil, nil, err
	}
	return mgr, lock, mgr.Add(lock) // stops the manager at a loss or a final refusal
}
