//! A Redis client that shows responses as they are on the wire.

use kunci_harness::HANG;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};

/// The flag with which a node serves this protocol.
pub(crate) const PROTOCOLS: &str = "--protocols http,native,redis";

/// A Redis client. It returns an answer as its lines joined by spaces, a string as `$` and its bytes, and the end of the
/// connection as `closed`.
pub(crate) struct Client(BufReader<TcpStream>);

impl Client {
    pub(crate) fn to(address: SocketAddr) -> Self {
        let stream = TcpStream::connect(address).unwrap();
        stream.set_nodelay(true).unwrap();
        stream.set_read_timeout(Some(HANG)).unwrap();
        Self(BufReader::new(stream))
    }

    /// One command, whose words spaces separate.
    pub(crate) fn ask(&mut self, command: &str) -> String {
        self.send(&[command.split(' ').map(str::to_owned).collect()]);
        self.answer()
    }

    pub(crate) fn send(&mut self, commands: &[Vec<String>]) {
        let mut bytes = String::new();
        for words in commands {
            bytes += &format!("*{}\r\n", words.len());
            words.iter().for_each(|word| bytes += &format!("${}\r\n{word}\r\n", word.len()));
        }
        drop(self.0.get_mut().write_all(bytes.as_bytes()));
    }

    pub(crate) fn answer(&mut self) -> String {
        let (mut parts, mut missing) = (Vec::new(), 1);
        while missing > 0 {
            let mut line = String::new();
            match self.0.read_line(&mut line) {
                Err(error) if error.kind() == std::io::ErrorKind::WouldBlock => {
                    panic!("no answer")
                }
                Ok(0) | Err(_) => return "closed".to_owned(),
                Ok(_) => {}
            }
            match (&line[..1], line[1..].trim_end().parse::<usize>()) {
                ("$", Ok(length)) => {
                    let mut text = vec![0; length + 2];
                    self.0.read_exact(&mut text).unwrap();
                    line = format!("${}", String::from_utf8(text).unwrap());
                }
                ("*" | ">" | "~", Ok(count)) => missing += count,
                ("%", Ok(count)) => missing += 2 * count,
                _ => {}
            }
            parts.push(line.trim_end().to_owned());
            missing -= 1;
        }
        parts.join(" ")
    }

    /// The number that a command answers.
    pub(crate) fn number(&mut self, command: &str) -> u64 {
        let answer = self.ask(command);
        answer.strip_prefix(':').and_then(|number| number.parse().ok()).unwrap_or_else(|| panic!("{answer}"))
    }
}
