//! Keeps a limited number of native requests from ended connections, so that a fault can send them again.

use crate::randomness::Seeded;
use bytes::{Bytes, BytesMut};
use std::collections::VecDeque;

/// The most connections whose requests are kept.
const KEPT_MAX: usize = 32;

/// The requests of each connection, newest last.
#[derive(Default)]
pub(super) struct Recordings {
    kept: VecDeque<Bytes>,
}

impl Recordings {
    pub(super) fn keep(&mut self, said: BytesMut) {
        // Only native requests are kept. The second byte of an HTTP method is a letter.
        if said.get(1) != Some(&b' ') {
            return;
        }
        if self.kept.len() == KEPT_MAX {
            self.kept.pop_front();
        }
        self.kept.push_back(said.freeze());
    }

    pub(super) fn pick(&self, random: &mut Seeded) -> Option<Bytes> {
        self.kept.get(random.index(self.kept.len())).cloned()
    }
}
