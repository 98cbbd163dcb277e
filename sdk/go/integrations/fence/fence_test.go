// The fence with each driver, against the databases that integrations.sh starts.

package fence

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	_ "github.com/jackc/pgx/v5/stdlib"
	_ "github.com/lib/pq"

	"kunci.example/integrations/process"
	kunci "kunci.example/kunci-client"
	"kunci.example/kunci-client/kuncitest"
)

// native is pgx by itself. The other drivers are those of database/sql.
const native = "native"

var (
	ctx      = context.Background()
	database = os.Getenv("TEST_DATABASE")
)

func TestMain(m *testing.M) { process.Main(m, zombie) }

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func open(driver string) *sql.DB {
	switch driver {
	case "mysql":
		return must(sql.Open(driver, os.Getenv("TEST_MYSQL")))
	case "mysql_interpolating":
		return must(sql.Open("mysql", os.Getenv("TEST_MYSQL")+"?interpolateParams=true"))
	case native:
		return open("pgx")
	default:
		return must(sql.Open(driver, database))
	}
}

// write runs a statement in a transaction behind the fence.
func write(driver, statement string, lock *kunci.Lock, resources ...string) error {
	if driver == native {
		pool := must(pgxpool.New(ctx, database))
		defer pool.Close()
		return pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
			if err := kunci.FencePgx(ctx, tx, lock, resources...); err != nil {
				return err
			}
			must(tx.Exec(ctx, statement))
			return nil
		})
	}
	db := open(driver)
	defer db.Close()
	tx := must(db.Begin())
	defer tx.Rollback()
	if err := kunci.Fence(ctx, tx, lock, resources...); err != nil {
		return err
	}
	must(tx.Exec(statement))
	return tx.Commit()
}

// outcome returns the reason of a loss, and the database's code.
func outcome(err error) string {
	var loss *kunci.Error
	var cause interface{ SQLState() string }
	var refusal *mysql.MySQLError
	switch {
	case errors.As(err, &refusal) && errors.As(err, &loss):
		return fmt.Sprintf("%s %s %s", loss.Kind, loss.Reason, refusal.SQLState)
	case !errors.As(err, &cause):
		return fmt.Sprint(err)
	case errors.As(err, &loss):
		return fmt.Sprint(loss.Kind, " ", loss.Reason, " ", cause.SQLState())
	default:
		return cause.SQLState()
	}
}

const admitted, fenced = "<nil>", "lost fenced KF001"

func ends(t *testing.T, err error, want string) {
	t.Helper()
	if got := outcome(err); got != want {
		t.Fatalf("got %s, want %s: %v", got, want, err)
	}
}

func resourceOf(driver string) string { return driver + `'); -- $1 é\` }

func zombie(driver string) error {
	lock := must(must(kunci.Connect(ctx, kunci.Config{})).Acquire(ctx, resourceOf(driver), kunci.TTL(2*time.Second)))
	resumed := make(chan os.Signal, 1)
	signal.Notify(resumed, syscall.SIGCONT)
	fmt.Println(outcome(write(driver, "INSERT INTO "+driver+" VALUES ('first')", lock)))
	<-resumed
	fmt.Println(outcome(write(driver, "UPDATE "+driver+" SET writer = 'zombie'", lock)))
	return nil
}

func start(t *testing.T) *kuncitest.Server {
	if database == "" {
		t.Fatal("found no TEST_DATABASE: run these tests with integrations.sh")
	}
	t.Parallel()
	return kuncitest.Start(t)
}

func TestAZombieCannotWriteAfterItsSuccessor(t *testing.T) {
	for _, driver := range []string{native, "pgx", "postgres", "mysql", "mysql_interpolating"} {
		t.Run(driver, func(t *testing.T) {
			server, db := start(t), open(driver)
			defer db.Close()
			must(db.Exec("CREATE TABLE " + driver + " (writer text)"))
			if !strings.HasPrefix(driver, "mysql") {
				must(db.Exec("SELECT kunci.protect($1, $2)", driver, resourceOf(driver)))
			}
			holder := process.Start(t, driver, server.Endpoint)
			holder.Says(admitted)
			holder.Signal(syscall.SIGSTOP)
			successor := must(server.Client().Acquire(ctx, resourceOf(driver)))
			ends(t, write(driver, "UPDATE "+driver+" SET writer = 'successor'", successor), admitted)
			holder.Signal(syscall.SIGCONT)
			holder.Says(fenced)
			var writer string
			if err := db.QueryRow("SELECT writer FROM " + driver).Scan(&writer); writer != "successor" {
				t.Fatalf("got the row of %q, want the successor's: %v", writer, err)
			}
		})
	}
}

func TestAMySQLTransactionThatHasEndedIsInvalid(t *testing.T) {
	lock, db := must(start(t).Client().AcquireAll(ctx, []string{"a", "b"})), open("mysql")
	defer db.Close()
	tx := must(db.Begin())
	defer tx.Rollback()
	ends(t, kunci.Fence(ctx, tx, lock), admitted)
	must(tx.Exec("CREATE TABLE commits_implicitly (id int)"))
	ends(t, kunci.Fence(ctx, tx, lock), "invalid  KF006")
}

func TestRecognizingMySQLTakesNoSnapshot(t *testing.T) {
	lock, db := must(start(t).Client().Acquire(ctx, "queue")), open("mysql")
	defer db.Close()
	first, second := must(db.Begin()), must(db.Begin())
	defer second.Rollback()
	ends(t, kunci.Fence(ctx, first, lock), admitted)
	time.AfterFunc(time.Second, func() { first.Commit() })
	ends(t, kunci.Fence(ctx, second, lock), admitted)
}

func TestReadersThatOverlapAreAllAdmitted(t *testing.T) {
	client := start(t).Client()
	first, second := must(client.Acquire(ctx, "read", kunci.Shared())), must(client.Acquire(ctx, "read", kunci.Shared()))
	ends(t, write(native, "SELECT", second), admitted)
	ends(t, write(native, "SELECT", first), admitted)
}

func TestTheDatabaseDecidesForAllResourcesOfALockOrForTheNamedOnes(t *testing.T) {
	client := start(t).Client()
	old := must(client.AcquireAll(ctx, []string{"a", "b"}))
	old.Release()
	ends(t, write(native, "SELECT", old), admitted)
	ends(t, write(native, "SELECT", must(client.Acquire(ctx, "b"))), admitted)
	ends(t, write(native, "SELECT", old), fenced)
	ends(t, write(native, "SELECT", old, "a"), admitted)
	ends(t, write(native, "SELECT", old, " no name"), "KF004")
}

func TestAPoolOrAConnectionIsNoTransaction(t *testing.T) {
	for _, outside := range []any{new(sql.DB), new(sql.Conn), new(pgx.Conn), new(pgxpool.Pool), new(pgxpool.Conn)} {
		switch outside.(type) {
		case kunci.SQLTx, kunci.PgxTx[pgconn.CommandTag]:
			t.Errorf("the fence accepts a %T", outside)
		}
	}
}
