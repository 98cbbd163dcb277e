"""docs/how-to/migrations.md with PostgreSQL, stopped inside a migration."""

import os
import re
import subprocess
from functools import partial
from pathlib import Path

from halfway import HalfWay
from support import block

PAGE = "migrations.md"
# The first instance stays in this migration until the test opens the gate. A second run of it would fail.
SLOW = """CREATE TABLE customers (id int PRIMARY KEY);
DO $$ BEGIN WHILE NOT EXISTS (SELECT FROM gate) LOOP PERFORM pg_sleep(0.05); END LOOP; END $$;
"""


class Migrations(HalfWay):
    def database(self) -> dict[str, str]:
        """Starts PostgreSQL with its socket in the job's directory, and returns the variables that lead there."""
        programs = max(Path("/usr/lib/postgresql").glob("*/bin"))
        user = "setpriv --reuid=postgres --regid=postgres --clear-groups" if os.getuid() == 0 else ""
        lines = f"""{user} {programs}/initdb --no-sync --username postgres data
            exec {user} {programs}/postgres -D data -k "$PWD" -c listen_addresses= -c fsync=off"""
        server = self.start(lines, self.job)
        # Its processes have groups of their own, and end with the first.
        self.addCleanup(server.process.terminate)
        self.until_while_running("PostgreSQL is ready", lambda: "ready to accept" in server.said(), server)
        return {"PGHOST": str(self.job), "PGUSER": "postgres"}

    def test_the_next_instance_repeats_the_unfinished_migration(self) -> None:
        for stop in self.stops():
            with self.subTest(stop=stop):
                database = self.database()

                def sql(statement: str, database: dict[str, str] = database) -> str:
                    return subprocess.check_output(["psql", "-XAtc", statement], env={**os.environ, **database}, text=True)

                setup = re.findall(r"^\$ (.*)", block(PAGE, "kunci fence postgres install"), re.M)
                self.start("\n".join(setup), self.job, **database).ends_with(0)
                sql("CREATE TABLE gate ()")
                (self.job / "migrate.sh").write_text(block(PAGE, "# migrate.sh"))
                (self.job / "migrations").mkdir()
                (self.job / "migrations/001-customers.sql").write_text(SLOW)
                [line] = re.findall(r"kunci exec .* migrate\.sh", block(PAGE, "for instance in"))
                first = self.hold(line, **database)
                sleepers = "SELECT pid FROM pg_stat_activity WHERE wait_event = 'PgSleep'"
                self.until_while_running("the migration runs", partial(sql, sleepers), first)
                second = self.queue("db/shop", line.split("db/shop ")[1], **database)

                self.stop(stop, first.process.pid)

                self.assertNotIn("applied", first.ends_with(143 if stop == "TERM" else 76))
                sql("INSERT INTO gate DEFAULT VALUES")
                self.assertIn("applied 001-customers", second.ends_with(0))
                self.assertEqual(sql("SELECT name FROM schema_migrations"), "001-customers\n")
