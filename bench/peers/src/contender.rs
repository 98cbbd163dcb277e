//! Combines the chosen systems with the `kunci` programs that are compared.

use crate::Args;
use crate::driver::System;
use crate::peers::Peer;
use crate::servers::Site;
use std::path::{Path, PathBuf};

/// A `kunci` program, and the name that tells it from the others in the table.
#[derive(Clone, Debug)]
pub(crate) struct Program {
    name: Option<String>,
    path: PathBuf,
}

impl From<&str> for Program {
    /// Parses `FILE` or `NAME=FILE`. A name has no slash.
    fn from(text: &str) -> Self {
        match text.split_once('=').filter(|(name, _)| !name.contains('/')) {
            Some((name, path)) => Self { name: Some(name.to_owned()), path: path.into() },
            None => Self { name: None, path: text.into() },
        }
    }
}

/// A system that gets a row of the table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Contender {
    pub(crate) peer: Peer,
    /// The index of its `kunci` program in the arguments. It is 0 for a system that isn't kunci.
    pub(crate) program: usize,
}

impl Contender {
    /// The chosen systems, and each of kunci's once for each program.
    pub(crate) fn chosen(args: &Args) -> impl Iterator<Item = Self> {
        let peers = Peer::ALL.into_iter().filter(|peer| args.only.is_empty() || args.only.contains(peer));
        peers.flat_map(|peer| {
            let programs = if peer.is_kunci() { args.kunci.len() } else { 1 };
            (0..programs).map(move |program| Self { peer, program })
        })
    }

    pub(crate) fn name(self, args: &Args) -> String {
        let (system, Program { name, path }) = (self.peer.name(), &args.kunci[self.program]);
        match name {
            _ if !self.peer.is_kunci() => system.to_owned(),
            Some(name) => format!("{system} ({name})"),
            None if args.kunci.len() > 1 => format!("{system} ({})", path.display()),
            None => system.to_owned(),
        }
    }

    /// The installed version of the system.
    pub(crate) fn version(self, args: &Args) -> anyhow::Result<String> {
        self.peer.version(self.kunci(args), args)
    }

    /// Starts it at `site`, and returns when it serves.
    pub(crate) async fn start(self, args: &Args, site: Site<'_>) -> anyhow::Result<Box<dyn System>> {
        self.peer.start(self.kunci(args), args, site).await
    }

    fn kunci(self, args: &Args) -> &Path {
        &args.kunci[self.program].path
    }
}
