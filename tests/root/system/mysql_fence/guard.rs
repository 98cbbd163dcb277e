//! Which writes the triggers with `kunci.guard` refuse.

use super::{LEVELS, Shop};
use kunci_fence::mysql::{NO_TOKEN, OTHER_RESOURCE, REJECTED};

const WRITE: &str = "INSERT INTO guarded (n) VALUES (1)";

#[test]
fn no_kind_of_write_passes_without_a_token_or_with_an_older_one_that_a_connection_has_kept() {
    let shop = Shop::create("writes");
    shop.connect().run("CREATE VIEW shown AS SELECT * FROM guarded; INSERT INTO bare VALUES (1, 1)");
    for (number, level) in LEVELS.into_iter().enumerate() {
        let (mut unaware, mut pooled) = (shop.at(level), shop.at(level));
        pooled.run(&shop.begin(number + 1, &format!("{WRITE}; COMMIT; BEGIN; SELECT * FROM bare")));
        shop.connect().run(&shop.begin(number + 2, "COMMIT"));
        for (connection, code) in [(&mut unaware, NO_TOKEN), (&mut pooled, REJECTED)] {
            for write in [
                "INSERT IGNORE INTO guarded (n) VALUES (2)",
                "INSERT INTO guarded VALUES (1, 2) ON DUPLICATE KEY UPDATE n = 2",
                "REPLACE INTO guarded VALUES (1, 2)",
                "UPDATE IGNORE shown SET n = 2",
                "UPDATE bare, guarded SET guarded.n = 2",
                "DELETE IGNORE FROM guarded",
            ] {
                assert_eq!(connection.refusal(write), code, "{level}: {write}");
            }
            connection.run("COMMIT");
        }
    }
    assert_eq!(shop.connect().run("SELECT n FROM guarded"), "1 1 1 1");
}

#[test]
fn an_admit_that_was_rolled_back_or_failed_lets_nothing_pass() {
    let shop = Shop::create("undone");
    for level in LEVELS {
        shop.connect().run(&shop.begin(5, "COMMIT"));
        let mut connection = shop.at(level);
        for (token, undo) in [(5, "ROLLBACK"), (6, "ROLLBACK"), (5, "ROLLBACK TO s"), (6, "ROLLBACK TO s")] {
            connection.run(&format!("BEGIN; SAVEPOINT s; {}; {undo}", shop.admit(token)));
            assert_eq!(connection.refusal(WRITE), NO_TOKEN, "{level}: {token}, {undo}");
        }
        // In a pool, the late holder gets the connection that the current one has just used.
        connection.run(&shop.begin(5, "COMMIT"));
        assert_eq!(connection.refusal(&shop.begin(4, "")), REJECTED);
        assert_eq!(connection.refusal(&format!("ROLLBACK; {WRITE}")), NO_TOKEN);
    }
}

#[test]
fn a_guard_accepts_only_its_own_resource_which_may_depend_on_the_row() {
    let shop = Shop::create("bound");
    let mut connection = shop.connect();
    connection.run(
        "CREATE TRIGGER by_row BEFORE INSERT ON bare FOR EACH ROW CALL kunci.guard(CONCAT('row/', NEW.n))",
    );
    assert_eq!(connection.refusal(&Shop("Bound").begin(1, WRITE)), OTHER_RESOURCE);
    connection.run("CALL kunci.admit('row/42', 1); INSERT INTO bare (n) VALUES (42)");
    for other in ["43", "NULL"] {
        assert_eq!(connection.refusal(&format!("INSERT INTO bare (n) VALUES ({other})")), OTHER_RESOURCE);
    }
    connection.run(&format!("{}; {WRITE}; COMMIT", shop.admit(1)));
}

#[test]
fn the_view_of_guarded_tables_names_each_gap() {
    let mut connection = Shop::create("gaps").connect();
    let mut fault_after = |sql: &str| {
        connection
            .run(&format!("{sql}; SELECT table_name, fault FROM kunci.protected WHERE table_schema = 'gaps'"))
    };
    assert_eq!(fault_after(""), "guarded ");
    assert!(fault_after("ALTER TABLE guarded ENGINE = MyISAM").contains("not InnoDB"));
    assert_eq!(fault_after("ALTER TABLE guarded ENGINE = InnoDB"), "guarded ");
    let cascade = "ALTER TABLE guarded ADD FOREIGN KEY (n) REFERENCES bare (id) ON DELETE CASCADE";
    assert!(fault_after(cascade).contains("foreign key"));
    assert!(fault_after("DROP TRIGGER on_DELETE").contains("no BEFORE trigger"));
}
