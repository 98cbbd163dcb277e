// This file shows a lock's token to the fence in PostgreSQL, MySQL or MariaDB, without depending on a driver.

package kunci

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
)

const (
	admitStatement  = "SELECT kunci.admit($1, $2)"
	staleTokenState = "KF001"
)

// An SQLTx is a [*sql.Tx], or a type that wraps one. Commit is never called. It keeps out pools and connections,
// because the fence protects nothing outside a transaction.
type SQLTx interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
	Commit() error
}

// A PgxTx is a pgx.Tx; the compiler infers Tag. Commit is there for the same reason as in [SQLTx].
type PgxTx[Tag any] interface {
	Exec(ctx context.Context, query string, args ...any) (Tag, error)
	Commit(ctx context.Context) error
}

// Fence admits [Lock.Token] in a transaction, so that no other token is admitted until the transaction ends.
// Call it first, before any read or savepoint. `kunci fence postgres install` or `kunci fence mysql install`
// prepares the database.
//
// If a newer token was admitted before, the error is [ErrLost] with [ReasonFenced], and wraps the driver's. Roll back,
// and don't retry with this lock. Other errors, such as a serialization failure, are returned unchanged. Only the
// database decides: Fence neither reads nor changes the state of the lock.
//
// The token is admitted for each of resources, by default [Lock.Resources]. A protected table accepts only the resource
// that was admitted last. So with a lock on several, call Fence again with the table's resource before you write it.
//
// For PostgreSQL, the driver's errors need the method SQLState, as those of pgx and lib/pq have. MySQL and MariaDB need
// go-sql-driver/mysql 1.7 or later. There, a transaction that has ended, as it does at DDL, gives [ErrInvalid].
func Fence(ctx context.Context, tx SQLTx, lock *Lock, resources ...string) error {
	return admit(ctx, tx.ExecContext, lock, resources)
}

// FencePgx is [Fence] for a transaction of pgx.
func FencePgx[Tag any](ctx context.Context, tx PgxTx[Tag], lock *Lock, resources ...string) error {
	return admit(ctx, tx.Exec, lock, resources)
}

func admit[Result any](
	ctx context.Context, exec func(context.Context, string, ...any) (Result, error), lock *Lock, resources []string,
) error {
	if lock == nil {
		return invalid(errors.New("found no lock for the fence: acquire one first"))
	}
	if len(resources) == 0 {
		resources = lock.Resources()
	}
	statement := admitStatement
	for _, resource := range resources {
		_, err := exec(ctx, statement, resource, int64(lock.Token()))
		// A transaction doesn't show its driver. MySQL refuses to prepare PostgreSQL's statement, and its transaction goes on.
		if _, isMySQL := mysqlState(err); isMySQL && statement != mysqlAdmitStatement {
			statement = mysqlAdmitStatement
			_, err = exec(ctx, statement, resource, int64(lock.Token()))
		}
		if err != nil {
			return fenceError(lock, err)
		}
	}
	return nil
}

func fenceError(lock *Lock, err error) error {
	state, isMySQL := mysqlState(err)
	var refusal interface{ SQLState() string }
	if errors.As(err, &refusal) {
		state = refusal.SQLState()
	}
	switch {
	case state == staleTokenState:
		lock.checkFailed.Store(true)
		loss := lost(lock.resource, ReasonFenced, NotApplied)
		loss.causes = []error{err}
		return loss
	case isMySQL && state == mysqlNoTransactionState:
		return invalid(fmt.Errorf("found no open transaction for the fence: begin one, and call Fence first: %w", err))
	default:
		return err
	}
}
