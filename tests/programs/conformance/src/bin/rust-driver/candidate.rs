//! Runs the body of an election, and passes it the harness's commands, because only the body has the leader's lock.

use crate::command::DriverCommand;
use crate::work::STEP;
use anyhow::Context;
use kunci_client::{Election, Error, HeldLock, InDoubt};
use std::rc::{Rc, Weak};
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;

enum BodyOrder {
    Check(oneshot::Sender<Result<(), InDoubt>>),
    Conclude,
}

pub(crate) struct Candidate {
    orders: mpsc::UnboundedSender<BodyOrder>,
    /// The reference count shows whether the candidate leads: its run holds one strong reference, and its running body a second.
    running: Weak<()>,
}

impl Candidate {
    /// Returns the candidate of the command `campaigns`, and its run, which ends with the answer to `ends`.
    pub(crate) fn new(
        election: Election,
        command: &DriverCommand,
    ) -> (Self, impl Future<Output = Result<&'static str, Error>> + use<>) {
        let ((orders, mut received), running) = (mpsc::unbounded_channel(), Rc::new(()));
        let candidate = Self { orders, running: Rc::downgrade(&running) };
        let (checks, fails) = (command.optional("checks").is_some(), command.optional("fails").is_some());
        let lead = async move |lock: &HeldLock| {
            let _leading = running.clone();
            loop {
                match timeout(STEP, received.recv()).await {
                    Ok(Some(BodyOrder::Check(result))) => drop(result.send(lock.check())),
                    Ok(Some(BodyOrder::Conclude) | None) => break,
                    Err(_) if checks => lock.check()?,
                    Err(_) => {}
                }
            }
            anyhow::ensure!(!fails, "the body's own error");
            Ok(())
        };
        let run = async move { Ok(election.run(lead).await?.map_or("own_error", |()| "finished")) };
        (candidate, run)
    }

    pub(crate) fn role(&self) -> &'static str {
        if self.running.strong_count() > 1 { "leader" } else { "candidate" }
    }

    pub(crate) async fn check(&self) -> anyhow::Result<&'static str> {
        let (result, checked) = oneshot::channel();
        self.order(BodyOrder::Check(result))?;
        Ok(if checked.await?.is_ok() { "passed" } else { "failed" })
    }

    pub(crate) fn conclude(&self) -> anyhow::Result<()> {
        self.order(BodyOrder::Conclude)
    }

    fn order(&self, order: BodyOrder) -> anyhow::Result<()> {
        self.orders.send(order).ok().context("the election has ended")
    }
}
