//! One Redis connection, in RESP2. It uses no code of the server, whose mistakes it would repeat.

use crate::network::SimStream;
use std::io::{self, ErrorKind};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};

/// An answer. No array of these clients has another one in it, and no value has a line break.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum RespAnswer {
    Ok,
    Nil,
    Number(i64),
    Text(String),
    List(Vec<Self>),
    Error(String),
}

/// An open connection.
pub(super) struct RespStream(BufReader<SimStream>);

impl RespStream {
    pub(super) fn new(stream: SimStream) -> Self {
        Self(BufReader::new(stream))
    }

    /// Sends commands in one pipeline, and reads their answers. After an error it is unknown whether they took effect.
    pub(super) async fn ask(&mut self, commands: &[&[&str]]) -> io::Result<Vec<RespAnswer>> {
        let mut bytes = String::new();
        for command in commands {
            bytes.push_str(&format!("*{}\r\n", command.len()));
            bytes.extend(command.iter().map(|word| format!("${}\r\n{word}\r\n", word.len())));
        }
        self.0.write_all(bytes.as_bytes()).await?;
        let mut answers = Vec::new();
        for _ in commands {
            answers.push(self.answer().await?);
        }
        Ok(answers)
    }

    async fn answer(&mut self) -> io::Result<RespAnswer> {
        let line = self.line().await?;
        Ok(match line.split_at_checked(1) {
            Some(("+", "OK")) => RespAnswer::Ok,
            Some(("$", "-1")) => RespAnswer::Nil,
            Some(("$", _)) => RespAnswer::Text(self.line().await?),
            Some((":", number)) if let Ok(number) = number.parse() => RespAnswer::Number(number),
            Some(("*", count)) if let Ok(count) = count.parse::<usize>() => {
                let mut items = Vec::new();
                for _ in 0..count {
                    items.push(Box::pin(self.answer()).await?);
                }
                RespAnswer::List(items)
            }
            _ => RespAnswer::Error(line),
        })
    }

    async fn line(&mut self) -> io::Result<String> {
        let mut line = String::new();
        self.0.read_line(&mut line).await?;
        Ok(line.strip_suffix("\r\n").ok_or(ErrorKind::UnexpectedEof)?.to_owned())
    }
}
