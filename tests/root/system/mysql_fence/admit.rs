//! What `kunci.admit` accepts, and what it leaves behind when it fails.

use super::{LEVELS, SERVER, Shop};
use kunci_fence::ResourceName;
use kunci_fence::mysql::{
    MALFORMED_RESOURCE, MALFORMED_TOKEN, MISUSED, NO_TOKEN, OTHER_RESOURCE, REJECTED, rejected,
};
use kunci_harness::mysql::Connection;

const WRITE: &str = "INSERT INTO bare (n) VALUES (1)";
const READ_ONLY: &str = "25006";

#[test]
fn a_rejected_transaction_holds_no_lock_and_writes_nothing_even_if_it_goes_on() {
    let shop = Shop::create("careless");
    let mut holder = shop.connect();
    holder.run(&shop.begin(10, "COMMIT"));
    for level in LEVELS {
        for begin in ["BEGIN", "SET autocommit = 0", "SET completion_type = 'CHAIN'; BEGIN"] {
            let mut late = shop.at(level);
            assert_eq!(late.refusal(&format!("{begin}; {WRITE}; {}", shop.admit(9))), REJECTED);
            assert_eq!(late.refusal(WRITE), READ_ONLY);
            holder.run(&shop.begin(10, "COMMIT"));
            late.run("COMMIT AND NO CHAIN");
            assert_eq!(holder.run("SELECT count(*) FROM bare"), "0", "{level}, {begin}");
            late.run(&shop.begin(10, &format!("{WRITE}; ROLLBACK")));
        }
    }
}

#[test]
fn a_transaction_that_timed_out_in_admit_writes_nothing() {
    let shop = Shop::create("short_timeout");
    let (mut older, mut newer) = (shop.connect(), shop.connect());
    older.run(&shop.begin(1, ""));
    newer.run("SET innodb_lock_wait_timeout = 1");
    assert!(newer.query(&shop.begin(2, "")).unwrap_err().message.contains("Lock wait timeout"));
    assert_eq!(newer.refusal(WRITE), READ_ONLY);
}

#[test]
fn each_sqlstate_has_an_error_number_of_its_own() {
    let shop = Shop::create("numbers");
    let write = "INSERT INTO guarded (n) VALUES (1)";
    shop.connect().run(&shop.begin(2, "COMMIT"));
    for (sql, code, number) in [
        (shop.begin(1, ""), REJECTED, 30001),
        ("BEGIN; CALL kunci.admit('numbers', NULL)".to_owned(), NO_TOKEN, 30002),
        (write.to_owned(), NO_TOKEN, 30002),
        (shop.begin(0, ""), MALFORMED_TOKEN, 30003),
        (Shop("").begin(2, ""), MALFORMED_RESOURCE, 30004),
        (Shop("numbers/other").begin(2, write), OTHER_RESOURCE, 30005),
        (shop.admit(2), MISUSED, 30006),
    ] {
        let refused = shop.connect().query(&sql).unwrap_err();
        assert_eq!((refused.code.as_str(), refused.number), (code, Some(number)), "{sql}");
    }
}

#[test]
fn a_token_counts_only_in_a_transaction_that_commits() {
    let shop = Shop::create("uncommitted");
    let mut connection = shop.connect();
    assert_eq!(connection.refusal(&shop.admit(9)), MISUSED);
    connection.run(&shop.begin(8, "ROLLBACK"));
    connection.run(&format!("SET autocommit = 0; {}; COMMIT", shop.admit(7)));
    assert_eq!(connection.refusal(&shop.admit(6)), REJECTED);
}

#[test]
fn malformed_arguments_are_refused_and_never_cut_or_rounded_in_any_sql_mode() {
    let tokens =
        ["0", "-1", "33.6", "'34x'", "'034'", "''", "'34\n'", "9007199254740992", "99999999999999999999"];
    let names =
        ["NULL", "''", "'a '", "'\u{a0}a'", "'a\nb'", "'a\0'", "REPEAT('é', 129)", "REPEAT('a', 70000)"];
    let mut connection = SERVER.root();
    for mode in ["", "TRADITIONAL", "ANSI,NO_BACKSLASH_ESCAPES"] {
        connection.run(&format!("SET sql_mode = '{mode}'"));
        let mut refusal =
            |name, token| connection.refusal(&format!("ROLLBACK; BEGIN; CALL kunci.admit({name}, {token})"));
        assert_eq!(tokens.map(|token| refusal("'malformed'", token)), [MALFORMED_TOKEN; 9], "{mode}");
        assert_eq!(names.map(|name| refusal(name, "1")), [MALFORMED_RESOURCE; 8], "{mode}");
        assert_eq!(refusal("'malformed'", "NULL"), NO_TOKEN);
    }
}

#[test]
fn names_that_a_collation_calls_equal_are_different_resources() {
    let long = ["a", "b"].map(|last| "x".repeat(255) + last);
    let names =
        ["cafe", "Cafe", "café", "ca\u{200d}fe", "😀", "😁", "it's is rejected: 1 x", &long[0], &long[1]];
    let mut connection = SERVER.root();
    for (name, token) in names.into_iter().zip((0..1_u64 << 53).rev()) {
        let admit = |token| {
            format!("ROLLBACK; BEGIN; CALL kunci.admit('{}', {token}); COMMIT", name.replace('\'', "''"))
        };
        connection.run(&admit(token));
        let refused = connection.query(&admit(token - 1)).unwrap_err();
        let read = rejected(&ResourceName::parse("any").unwrap(), &refused.code, &refused.message);
        assert_eq!(
            read.map(|read| (read.found.get(), read.kept.get())),
            Some((token - 1, token)),
            "{refused}"
        );
    }
}

#[test]
fn a_name_is_one_resource_in_every_character_set() {
    let mut connection = SERVER.root();
    connection.run("BEGIN; CALL kunci.admit('bücher', 2); COMMIT");
    for (charset, name) in [("latin1", &b"b\xfccher"[..]), ("binary", "bücher".as_bytes())] {
        connection.run(&format!("ROLLBACK; SET NAMES {charset}; BEGIN"));
        let late = connection.statement(&[b"CALL kunci.admit('", name, b"', 1)"].concat());
        assert_eq!(late.unwrap_err().code, REJECTED, "{charset}");
    }
}

#[test]
fn a_writer_needs_only_execute_and_cannot_touch_the_tokens() {
    let shop = Shop::create("rights");
    let writer = || Connection::open(&SERVER.socket(), "writer").unwrap();
    SERVER.root().run("CREATE USER writer; GRANT INSERT ON rights.* TO writer");
    assert_eq!(writer().refusal(&shop.begin(1, "")), "42000");
    SERVER.root().run("GRANT EXECUTE ON kunci.* TO writer");
    writer().run(&shop.begin(1, "INSERT INTO rights.guarded (n) VALUES (1); COMMIT"));
    for sql in ["SELECT * FROM kunci.fence", "DELETE FROM kunci.fence", "TRUNCATE rights.guarded"] {
        assert_eq!(writer().refusal(sql), "42000", "{sql}");
    }
}
