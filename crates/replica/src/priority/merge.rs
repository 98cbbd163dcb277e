//! Sends the holders of a leader that has stepped down to the leader that stays. The lock table decides which holders survive.
//!
//! ```text
//! stepped down  PART entry    leader  MERGED      … for each part
//! stepped down  END
//! ```
//!
//! The leader closes the connection when it can't take a part now. The other node then begins again.

use super::Priority;
use super::block::Block;
use super::stream::{flush, receive, send};
use crate::leadership::own_entry;
use kunci_core::command::{Command, Entry};
use kunci_transport::{BODY_BYTES_MAX, Frame, Frames};
use kunci_types::NodeId;
use std::io;

const PART: u8 = 1;
const MERGED: u8 = 2;
const END: u8 = 3;

/// Each part of the holders becomes a log entry, which must fit into one frame when it is sent to the followers.
const PART_BYTES_MAX: usize = BODY_BYTES_MAX / 2;

impl Priority {
    /// Sends this node's state to the leader; succeeds once that has applied all of it.
    pub(super) async fn send_holders(&self, mut frames: Frames) -> io::Result<()> {
        let state = self.parts.machine.view(|state| state.table.snapshot());
        for part in state.merges() {
            let body = Entry::new(state.now(), vec![Command::Merge(part)]).encode().into();
            send(&mut frames, &Frame { kind: PART, body }).await?;
            flush(&mut frames).await?;
            receive(&mut frames, 0).await?;
        }
        send(&mut frames, &Frame::holding(END, &())?).await?;
        flush(&mut frames).await
    }

    /// Takes in the state of a node that has stepped down.
    pub(super) async fn receive_holders(&self, from: NodeId, mut frames: Frames) -> io::Result<()> {
        loop {
            let frame = receive(&mut frames, PART_BYTES_MAX).await?;
            if frame.kind == END {
                self.parts.machine.measures.merges.count();
                tracing::warn!(
                    node = from.get(),
                    "another node has served too, and its holders are merged in"
                );
                return Ok(());
            }
            let commands = Entry::decode(&frame.body).map_err(io::Error::other)?.commands;
            self.append_merge(commands)?;
            send(&mut frames, &Frame::holding(MERGED, &())?).await?;
            flush(&mut frames).await?;
        }
    }

    fn append_merge(&self, commands: Vec<Command>) -> io::Result<()> {
        let [Command::Merge(part)] = &commands[..] else {
            return Err(io::Error::other("a part isn't one merge"));
        };
        let Some((_in_flight, now)) = self.parts.leadership.term.propose() else {
            return Err(io::Error::other("this node doesn't serve"));
        };
        if Block::of_revision(part.revision())
            > Block::of_revision(self.parts.machine.answered(|_| ()).revision)
        {
            return Err(io::Error::other("this node hasn't taken a block above the other's yet"));
        }
        self.append(own_entry(now, commands)).map(drop).map_err(io::Error::other)
    }
}
