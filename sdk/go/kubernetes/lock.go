// Package kuncik8s lets client-go's leaderelection, and so controller-runtime, elect a leader with kunci.
//
// # Why there is one leader
//
// kunci decides who leads, not the times that a candidate has observed: a candidate's Update is a try for the lock.
//
// client-go goes on leading for RetryPeriod plus RenewDeadline after its last successful Update, whatever errors it
// gets. So each successful Update promises that nobody else leads for LeaseDuration. It confirms at the cluster that
// the lease is current, and the lease has a lock-delay that covers LeaseDuration and the time of that answer. The
// promise holds whether the lease expires or an operator ends it.
//
// The frameworks don't always stop within that time: controller-runtime waits 30 s for its runnables, and RetryPeriod
// plus RenewDeadline may exceed LeaseDuration. So if the elector, its OnStartedLeading or a manager's runnables still run
// a second before the lock-delay can end, this package ends the process with exit code 1.
//
// A paused process can act after any such time. Only a fence that checks the token stops it.
package kuncik8s

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"k8s.io/client-go/tools/leaderelection/resourcelock"

	kunci "kunci.example/kunci-client"
)

const (
	ttlDefault = 10 * time.Second
	// successorWithin is how long a former leader looks for the name of its successor.
	successorWithin = 200 * time.Millisecond
)

// A Config has the settings of a [Lock]. Resource and Identity are required.
type Config struct {
	Resource string // the name of the lock, the same for all candidates
	Identity string // the name under which others see this candidate: 1 to 128 bytes
	Metadata string // see kunci.Metadata

	// TTL is how long the lease lasts without a renewal. A longer one outlasts a longer outage of kunci, and delays the
	// successor of a leader that died. The default is 10 s.
	TTL time.Duration

	_ struct{} // rules out unkeyed literals, so that fields can be added
}

// A Lock is one candidate, for one elector. It wins at most once, so its token never changes: to campaign again, make
// a new Lock. It is safe for concurrent use.
type Lock struct {
	client *kunci.Client
	config Config

	campaigning sync.Mutex
	term        atomic.Pointer[term]
	elected     chan struct{} // closed when term is set
	refusals    refusals
}

var _ resourcelock.Interface = (*Lock)(nil)

// New returns a candidate, and sends nothing. The client needs the rights lock and read for the resource, and has to
// stay open until the leader's work has stopped.
func New(client *kunci.Client, config Config) (*Lock, error) {
	config.TTL = cmp.Or(config.TTL, ttlDefault)
	switch {
	case client == nil:
		return nil, errors.New("kunci: found no client: pass one from kunci.Connect")
	case config.Resource == "" || config.Identity == "":
		return nil, fmt.Errorf("kunci: found the resource %q and the identity %q: set both", config.Resource, config.Identity)
	case config.TTL < time.Second:
		return nil, fmt.Errorf("kunci: a TTL of %v is too short for a leader: use at least 1s", config.TTL)
	}
	return &Lock{
		client: client, config: config, elected: make(chan struct{}), refusals: refusals{unheard: make(chan error, 1)},
	}, nil
}

// Lease returns nil before this candidate is elected, and afterwards always the same lock, even when it is lost. Use
// it for the fencing token, for [kunci.Fence], and for its context, which ends at a loss. Leave the release to the elector.
func (l *Lock) Lease() *kunci.Lock {
	if t := l.term.Load(); t != nil {
		return t.lease
	}
	return nil
}

// Start returns [kunci.ErrLost] as soon as the lease is lost, the error of a campaign that is refused for good, or nil
// when ctx ends. This makes a Lock a Runnable of controller-runtime: a manager that it is added to begins its shutdown
// at once, and not only after RenewDeadline.
//
// If the program never calls Start, a final refusal that has lasted for 5 s ends the process with exit code 1.
func (l *Lock) Start(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return nil
	case err := <-l.refusals.listen():
		if l.Lease() == nil {
			return err
		}
	case <-l.elected:
	}
	select {
	case <-ctx.Done():
	case <-l.Lease().Context().Done():
	}
	if ctx.Err() != nil {
		return nil
	}
	return l.Lease().Check()
}

// NeedLeaderElection returns false, so that a manager runs [Lock.Start] during the campaign too.
func (l *Lock) NeedLeaderElection() bool { return false }

// Get returns a record that names the holder, or nobody if there is none. It has no AcquireTime or LeaderTransitions.
// After a loss it never names this candidate, and never fails.
func (l *Lock) Get(ctx context.Context) (*resourcelock.LeaderElectionRecord, []byte, error) {
	holder, remaining, err := l.holder(ctx)
	if err != nil {
		return nil, nil, err
	}
	record := &resourcelock.LeaderElectionRecord{
		HolderIdentity: holder, LeaseDurationSeconds: int(remaining/time.Second) + 1,
	}
	// client-go takes a record that doesn't change for that of a dead leader.
	record.RenewTime.Time = time.Now()
	raw, err := json.Marshal(record)
	return record, raw, err
}

func (l *Lock) holder(ctx context.Context) (identity string, remaining time.Duration, err error) {
	var status kunci.Status
	// client-go calls Get for ReleaseOnCancel before it stops the leader's work. So a leader asks no node, and a former
	// leader asks only briefly.
	switch t := l.term.Load(); {
	case t == nil && callerIsCoordinated():
		err = fmt.Errorf("kunci: a coordinated election is %w, because the API server can't assign a lock of kunci: "+
			"leave out LeaderElectionConfig.Coordinated", kunci.ErrInvalid)
		l.refusals.note(readCall, err)
	case t == nil:
		status, err = l.client.Status(ctx, l.config.Resource)
		err = nameSetting(err, l.config, 0)
		l.refusals.note(readCall, err)
	case t.isLeader():
		return l.config.Identity, t.lease.Remaining(), nil
	default:
		ctx, cancel := context.WithTimeout(ctx, successorWithin)
		defer cancel()
		// After an error, an elector with Recovery would work on and try again. A record without a holder stops it.
		if status, _ = l.client.Status(ctx, l.config.Resource); status.Token == t.lease.GrantToken() {
			status = kunci.Status{}
		}
	}
	if status.Holder == l.config.Identity {
		// Another process has this name, such as this pod before a restart. client-go would take it for itself.
		status.Holder = fmt.Sprintf("%s (token %d)", status.Holder, status.Token)
	}
	return status.Holder, status.Remaining, err
}

// Create is the same as [Lock.Update], because a resource needs no creation.
func (l *Lock) Create(ctx context.Context, record resourcelock.LeaderElectionRecord) error {
	return l.Update(ctx, record)
}

// Update tries for the lock until it has succeeded once. Afterwards it only confirms that lease, and never takes
// another. A record without a holder resigns.
func (l *Lock) Update(ctx context.Context, record resourcelock.LeaderElectionRecord) error {
	l.campaigning.Lock()
	defer l.campaigning.Unlock()
	switch t := l.term.Load(); {
	case record.HolderIdentity == "" && t == nil:
		return nil
	case record.HolderIdentity == "":
		return t.resign()
	case record.HolderIdentity != l.config.Identity:
		return fmt.Errorf("kunci: the record names %q: expected this candidate, %q", record.HolderIdentity, l.config.Identity)
	case t != nil:
		return t.confirm(ctx)
	}
	err := l.campaign(ctx, time.Duration(record.LeaseDurationSeconds)*time.Second)
	l.refusals.note(lockCall, err)
	return err
}

func (l *Lock) campaign(ctx context.Context, leaseDuration time.Duration) error {
	if leaseDuration < time.Second {
		return fmt.Errorf("kunci: a LeaseDuration below a second is %w: use at least 1s", kunci.ErrInvalid)
	}
	t, err := beginTerm(ctx, l.client, l.config, leaseDuration)
	if err != nil {
		return nameSetting(err, l.config, leaseDuration)
	}
	l.term.Store(t)
	close(l.elected)
	return nil
}

// RecordEvent notes when the elector begins and stops to lead. It records no Kubernetes event: kunci's own events and
// audit log show each change of leader.
func (l *Lock) RecordEvent(event string) {
	switch t := l.term.Load(); {
	case t == nil:
	case event == "became leader":
		t.watchdog.arm(electorOfCaller())
	case event == "resumed leading":
		t.watchdog.arm(t.watchdog.elector.Load())
	case event == "stopped leading":
		t.electorStopped()
	}
}

// Identity returns Config.Identity.
func (l *Lock) Identity() string { return l.config.Identity }

// Describe names the lock in client-go's log.
func (l *Lock) Describe() string { return "kunci/" + l.config.Resource }
