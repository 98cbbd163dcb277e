//! Buffers a connection's responses without blocking, and marks a grant as delivered once its line is in the socket.

use super::connections::at;
use super::members::MembersLine;
use crate::net::streams::ClientStream;
use crate::service::GrantedLease;
use kunci_api::wire::native::{Answer, Op, Outcome, ServerLine, Subject, Tag};
use kunci_replica::UndeliveredGrant;
use std::collections::VecDeque;
use std::io;
use tokio::time::Instant;

/// Once this many bytes are sent, they are removed from the buffer, even if more are waiting.
const SENT_BYTES_MAX: usize = 64 << 10;
/// The length of a grant with a short name.
const USUAL_LINE_BYTES: usize = 128;

/// Answers that weren't written to the socket yet.
#[derive(Default)]
pub(super) struct NativeOutput {
    bytes: Vec<u8>,
    sent: usize,
    /// Each grant with the offset at which its line ends, counted over the connection's whole life.
    grants: VecDeque<(u64, UndeliveredGrant)>,
    /// How many sent bytes have been removed from the buffer so far.
    before: u64,
    /// When the peer stopped reading.
    blocked: Option<Instant>,
}

impl NativeOutput {
    /// Makes room for this many answers of usual length.
    pub(super) fn reserve(&mut self, answers: usize) {
        self.bytes.reserve(answers * USUAL_LINE_BYTES);
    }

    /// Appends an answer that is no grant to an acquire.
    pub(super) fn push(&mut self, answer: &Answer) {
        debug_assert!(
            !matches!(answer.outcome, Outcome::Granted(_))
                || answer.subject.as_ref().is_some_and(|subject| subject.op != Op::Acquire),
            "S7: this grant would be abandoned"
        );
        answer.write(&mut self.bytes);
    }

    /// Appends a line about a session or a cell.
    pub(super) fn push_line(&mut self, line: &ServerLine) {
        line.write(&mut self.bytes);
    }

    /// Appends a line about the members and the leader.
    pub(super) fn push_members(&mut self, line: MembersLine) {
        match line.leader {
            Some(leader) => leader.write(&line.addresses, line.at, &mut self.bytes),
            None => self.push_line(&ServerLine::Members(line.addresses, line.at)),
        }
    }

    /// Appends a grant. It counts as delivered once the whole line is in the socket. If the connection ends before that, the
    /// cluster ends the undelivered lease.
    pub(super) fn push_grant(&mut self, subject: &Subject, tag: Option<Tag>, lease: GrantedLease) {
        lease.with_line(|line| {
            line.write_in(lease.session, subject, at(lease.answer.position), tag, &mut self.bytes);
        });
        if let Some(delivery) = lease.delivery {
            self.grants.push_back((self.before + self.bytes.len() as u64, delivery));
        }
    }

    /// How many bytes wait.
    pub(super) fn len(&self) -> usize {
        self.bytes.len() - self.sent
    }

    /// The memory that it takes.
    pub(super) fn capacity(&self) -> usize {
        self.bytes.capacity()
    }

    /// When the peer stopped reading, if responses are waiting.
    pub(super) fn blocked_since(&self) -> Option<Instant> {
        self.blocked
    }

    /// Writes as much as the socket takes; says how many bytes that was.
    pub(super) fn flush(&mut self, stream: &impl ClientStream) -> io::Result<u64> {
        let mut written = 0;
        while self.len() > 0 {
            match stream.try_write(self.bytes.get(self.sent..).unwrap_or_default()) {
                Ok(count) => {
                    written += count as u64;
                    self.went_out(count);
                }
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    self.blocked.get_or_insert_with(kunci_process::now);
                    break;
                }
                Err(error) => return Err(error),
            }
        }
        // S7 (a delivered lease lasts its full TTL): if a sent grant weren't marked as delivered, the cluster would end its lease
        // early.
        debug_assert!(
            self.len() > 0 || self.grants.is_empty(),
            "a grant went out, and isn't noted as delivered"
        );
        if self.len() == 0 || self.sent > SENT_BYTES_MAX {
            self.before += self.sent as u64;
            self.bytes.drain(..self.sent);
            self.sent = 0;
        }
        Ok(written)
    }

    /// Keeps no memory for a connection on which nothing is in progress.
    pub(super) fn give_back(&mut self) {
        if self.bytes.is_empty() && self.bytes.capacity() > 0 {
            (self.bytes, self.grants) = (Vec::new(), VecDeque::new());
        }
    }

    fn went_out(&mut self, count: usize) {
        self.blocked = None;
        self.sent += count;
        let sent = self.before + self.sent as u64;
        while let Some((_, grant)) = self.grants.pop_front_if(|(end, _)| *end <= sent) {
            grant.delivered();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::delivery_fixture::DeliveryFixture;
    use crate::net::tcp::AcceptedStream;
    use kunci_api::wire::native::{At, Op};
    use kunci_api::wire::{Code, Problem, resource};
    use kunci_harness::virtual_time;
    use tokio::net::TcpStream;

    async fn push_grant(output: &mut NativeOutput, node: &DeliveryFixture, name: &str) {
        let lease = node.acquire(name).await;
        output.push_grant(&Subject { op: Op::Acquire, key: Some(resource(name).unwrap()) }, None, lease);
    }

    /// A grant is never taken back once its line is in the socket. Otherwise the cluster ends it after the waiter grace.
    #[virtual_time::test]
    async fn a_grant_counts_as_handed_out_from_the_moment_its_line_is_in_the_socket() {
        let node = DeliveryFixture::start().await;
        let mut listener = kunci_process::listen(([127, 0, 0, 1], 0).into()).unwrap();
        let _peer = TcpStream::connect(listener.address()).await.unwrap();
        let socket = AcceptedStream::from(listener.accept().await.unwrap());
        std::future::poll_fn(|cx| socket.poll_writable(cx)).await.unwrap();

        let mut output = NativeOutput::default();
        push_grant(&mut output, &node, "handed-out").await;
        output.flush(&socket).unwrap();
        assert_eq!((output.len(), output.grants.len()), (0, 0));
        // Nobody reads, so the last line of this many doesn't fit.
        let answer = Answer {
            subject: None,
            outcome: Problem::new(Code::Invalid, "x".repeat(200)).into(),
            at: At::default(),
            tag: None,
        };
        while output.blocked_since().is_none() {
            output.push(&answer);
            output.flush(&socket).unwrap();
        }
        push_grant(&mut output, &node, "kept").await;
        output.flush(&socket).unwrap();
        assert_eq!(output.grants.len(), 1);
        drop(output);

        node.until_abandoned("kept").await;
        assert!(node.is_held("handed-out").await);
        node.stop().await;
    }
}
