// Package kunci is the client of kunci, a distributed lock service.
//
// [Connect] returns a [Client], and [Client.Do] runs a function under a lock. [Client.Acquire] and
// [Client.TryAcquire] return the [Lock] itself, [Client.AcquireAll] takes several, and [Client.Election]
// elects a leader. [Shared] and [Permits] let a resource have many holders, and [Lock.Transfer] hands a
// lock to another process. With [Sessions], one request renews many locks. Package
// [kunci.example/kunci-client/kuncitest] has a server for tests.
//
// [RunOnce] runs a job once for each time of its calendar, or in each period, on one of many machines. [Fence] and
// [FencePgx] make PostgreSQL refuse a former holder. [Client.List], [Client.Watch] and [Observe] show what happens to
// locks.
//
// # What holding a lock means
//
// A lock is a lease, which the client renews in the background. A process may be paused or cut off
// for longer than its lease lasts, and then another client gets the lock. So work under a lock
//
//   - calls [Lock.Check] before each step,
//   - stops when the lock's context ends, and
//   - sends [Lock.Token] with each write, so that the protected resource can refuse an earlier holder.
//     Only the token stops every write of a former holder.
//
// # Contexts
//
// The context of a call bounds that call alone, as with [net.Dialer.DialContext]. When it ends during an
// acquire, the client cancels the request at the cluster, and releases the lock if it was already granted.
// A lock has a context of its own, [Lock.Context], whose cause says why it was lost. Only the context of
// [Client.Watch] outlasts its call: it ends the watch.
//
// # Errors
//
// Every error that this package makes is an [*Error]. Test for its [Kind] with [errors.Is]. Use
// [errors.As] to learn whether the request took effect, and whether to try again.
package kunci
