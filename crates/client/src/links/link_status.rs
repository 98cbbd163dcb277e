//! The health of a link, which its task and its callers both read and change.

use super::choice::Health;
use std::sync::atomic::{AtomicBool, AtomicU8, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

/// How the client came to know an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Source {
    /// The program or a redirect named it.
    Named,
    /// It was in a list of members.
    Discovered,
}

/// The state of a connection, shared by its handles.
#[derive(Debug)]
pub(super) struct LinkStatus {
    health: AtomicU8,
    /// When the server last sent something.
    heard: Mutex<Instant>,
    /// How long the last welcome took, so that a slow network isn't taken for silence.
    welcome_took: Mutex<Duration>,
    /// When the last request was sent that timed out while the server was silent.
    doubted: watch::Sender<Option<Instant>>,
    /// Counts changes of health.
    pub(super) turns: watch::Sender<u64>,
    /// The reason for the last failure.
    why: Mutex<Option<Arc<str>>>,
    is_discovered: AtomicBool,
    /// Whether the last welcome came from another cell of the federation.
    is_of_other_cell: AtomicBool,
    /// Notified to end the pause before the next connect.
    pub(super) wanted: Notify,
}

impl LinkStatus {
    pub(super) fn new(source: Source) -> Self {
        Self {
            health: AtomicU8::new(Health::Connecting as u8),
            heard: Mutex::new(kunci_process::now()),
            welcome_took: Mutex::default(),
            doubted: watch::Sender::new(None),
            turns: watch::Sender::new(0),
            why: Mutex::new(None),
            is_discovered: AtomicBool::new(source == Source::Discovered),
            is_of_other_cell: AtomicBool::new(false),
            wanted: Notify::new(),
        }
    }

    pub(super) fn source(&self) -> Source {
        if self.is_discovered.load(Ordering::Relaxed) { Source::Discovered } else { Source::Named }
    }

    pub(super) fn mark_discovered(&self) {
        self.is_discovered.store(true, Ordering::Relaxed);
    }

    pub(super) fn health(&self) -> Health {
        match self.health.load(Ordering::Acquire) {
            up if up == Health::Up as u8 => Health::Up,
            connecting if connecting == Health::Connecting as u8 => Health::Connecting,
            _ => Health::Down,
        }
    }

    pub(super) fn set(&self, health: Health) {
        self.health.store(health as u8, Ordering::Release);
        self.turns.send_modify(|turns| *turns += 1);
    }

    pub(super) fn is_of_other_cell(&self) -> bool {
        self.is_of_other_cell.load(Ordering::Relaxed)
    }

    pub(super) fn set_of_other_cell(&self, is_of_other_cell: bool) {
        self.is_of_other_cell.store(is_of_other_cell, Ordering::Relaxed);
    }

    pub(super) fn is_down(&self) -> bool {
        self.health() == Health::Down
    }

    pub(super) fn set_down(&self, why: &Arc<str>) {
        *self.why.lock().unwrap_or_else(PoisonError::into_inner) = Some(why.clone());
        self.set(Health::Down);
    }

    /// The reason for the last failure, as text.
    pub(super) fn why(&self) -> Option<Arc<str>> {
        self.why.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(super) fn mark_heard(&self) {
        *self.heard.lock().unwrap_or_else(PoisonError::into_inner) = kunci_process::now();
    }

    pub(super) fn heard(&self) -> Instant {
        *self.heard.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn record_welcome_time(&self, took: Duration) {
        *self.welcome_took.lock().unwrap_or_else(PoisonError::into_inner) = took;
        self.mark_heard();
    }

    /// How long the answer to a ping may take.
    pub(super) fn answers_within(&self) -> Duration {
        *self.welcome_took.lock().unwrap_or_else(PoisonError::into_inner) * 2
    }

    /// Marks the connection as down, and has it checked, if the server has been silent since a request was sent at `sent_at`.
    pub(super) fn doubt(&self, sent_at: Instant) {
        let is_long = kunci_process::now().saturating_duration_since(sent_at) >= self.answers_within();
        if is_long && self.heard() <= sent_at && self.health() == Health::Up {
            self.set(Health::Down);
            self.doubted.send_replace(Some(sent_at));
        }
    }

    pub(super) fn doubts(&self) -> watch::Receiver<Option<Instant>> {
        self.doubted.subscribe()
    }
}
