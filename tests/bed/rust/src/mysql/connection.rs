//! One connection to MySQL or MariaDB, by the text protocol, for a user without a password.

use crate::postgres::{Refused, Rows};
use std::io::{self, Read as _, Write as _};
use std::os::unix::net::UnixStream;
use std::path::Path;

/// `LONG_PASSWORD`, `PROTOCOL_41`, `SECURE_CONNECTION`, `MULTI_RESULTS` and `PLUGIN_AUTH`.
const CAPABILITIES: u32 = 0x1 | 0x200 | 0x8000 | 0x2_0000 | 0x8_0000;
const UTF8MB4_GENERAL_CI: u8 = 45;
const COM_QUERY: u8 = 3;

/// The first bytes of the server's packets. During the login, `EOF` asks for another way to authenticate.
const OK: u8 = 0;
const EOF: u8 = 0xfe;
const ERROR: u8 = 0xff;

#[derive(Debug)]
pub struct Connection(UnixStream);

impl Connection {
    pub fn open(socket: &Path, user: &str) -> io::Result<Self> {
        let mut connection = Self(UnixStream::connect(socket)?);
        connection.0.set_read_timeout(Some(crate::HANG))?;
        connection.receive()?;
        let head = [&CAPABILITIES.to_le_bytes()[..], &[0, 0, 0, 1, UTF8MB4_GENERAL_CI], &[0; 23]].concat();
        connection.send(1, &[&head, user.as_bytes(), b"\0\0caching_sha2_password\0"].concat())?;
        let mut answer = connection.receive()?;
        if answer[0] == EOF {
            connection.send(3, &[])?;
            answer = connection.receive()?;
        }
        if answer[0] == OK { Ok(connection) } else { Err(io::Error::other(refused(&answer))) }
    }

    /// Runs statements, separated by `;`, until one fails. Returns the rows of the last, with `NULL` as an empty text.
    pub fn query(&mut self, sql: &str) -> Result<Rows, Refused> {
        let mut statements = sql.split(';').filter(|statement| !statement.trim().is_empty());
        statements.try_fold(Vec::new(), |_, statement| self.statement(statement.as_bytes()))
    }

    /// Runs statements that must succeed, and returns the last one's values, separated by spaces.
    pub fn run(&mut self, sql: &str) -> String {
        self.query(sql).unwrap_or_else(|refused| panic!("{sql}: {refused}")).concat().join(" ")
    }

    /// Runs statements that must be refused, and returns the SQLSTATE.
    pub fn refusal(&mut self, sql: &str) -> String {
        self.query(sql).expect_err(sql).code
    }

    /// Runs one statement in the connection's character set.
    pub fn statement(&mut self, sql: &[u8]) -> Result<Rows, Refused> {
        self.send(0, &[&[COM_QUERY], sql].concat()).unwrap();
        let mut rows = Vec::new();
        if self.next_packet()?.is_some_and(|packet| packet[0] != OK) {
            // The descriptions of the columns come first.
            while self.next_packet()?.is_some() {}
            while let Some(packet) = self.next_packet()? {
                rows.push(row(&packet));
            }
        }
        Ok(rows)
    }

    fn next_packet(&mut self) -> Result<Option<Vec<u8>>, Refused> {
        let packet = self.receive().unwrap();
        match packet[0] {
            ERROR => Err(refused(&packet)),
            EOF => Ok(None),
            _ => Ok(Some(packet)),
        }
    }

    fn send(&mut self, sequence: u8, body: &[u8]) -> io::Result<()> {
        self.0.write_all(&[&body.len().to_le_bytes()[..3], &[sequence], body].concat())
    }

    fn receive(&mut self) -> io::Result<Vec<u8>> {
        let mut head = [0; 4];
        self.0.read_exact(&mut head)?;
        let mut body = vec![0; little_endian(&head[..3])];
        self.0.read_exact(&mut body)?;
        Ok(body)
    }
}

fn little_endian(bytes: &[u8]) -> usize {
    bytes.iter().rev().fold(0, |number, byte| number * 256 + usize::from(*byte))
}

fn row(mut packet: &[u8]) -> Vec<String> {
    let mut values = Vec::new();
    while let Some(&first) = packet.first() {
        let (start, length) = match first {
            0xfb => (1, 0),
            0xfc => (3, little_endian(&packet[1..3])),
            0xfd => (4, little_endian(&packet[1..4])),
            short => (1, usize::from(short)),
        };
        values.push(String::from_utf8_lossy(&packet[start..start + length]).into_owned());
        packet = &packet[start + length..];
    }
    values
}

fn refused(packet: &[u8]) -> Refused {
    let [code, message] =
        [&packet[4..9], &packet[9..]].map(|text| String::from_utf8_lossy(text).into_owned());
    let number = Some(u16::from_le_bytes([packet[1], packet[2]]));
    Refused { code, number, message, ..Refused::default() }
}
