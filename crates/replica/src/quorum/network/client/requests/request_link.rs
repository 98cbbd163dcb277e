//! One connection on which several requests can wait for their answers.
//!
//! A task connects, sends the requests and delivers the answers. Dropping the last handle ends that task.

use super::super::super::frames::{ASK_BYTES_MAX, IN_FLIGHT_MAX, frames, untag};
use super::PeerRequestError;
use futures::StreamExt;
use kunci_transport::{Dialer, Frame, Frames, PeerConnection, Purpose};
use kunci_types::NodeId;
use std::collections::BTreeMap;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;

/// A connection to one member.
pub(super) struct RequestLink {
    questions: mpsc::Sender<PendingRequest>,
    task: JoinHandle<()>,
}

struct PendingRequest {
    tag: u64,
    frame: Frame,
    answer: oneshot::Sender<Result<Frame, PeerRequestError>>,
}

type Waiting = BTreeMap<u64, oneshot::Sender<Result<Frame, PeerRequestError>>>;

impl RequestLink {
    /// Begins to connect.
    pub(super) fn connect(dialer: Dialer, to: NodeId, address: String) -> Self {
        let (questions, asked) = mpsc::channel(IN_FLIGHT_MAX);
        let task = kunci_process::spawn(async move {
            match dialer.connect(to, &address, Purpose::Ask).await {
                Ok(connection) => answer_all(connection, asked).await,
                Err(error) => refuse_all(asked, &PeerRequestError::Connect(error.to_string())),
            }
        });
        Self { questions, task }
    }

    /// Whether the connection has ended, and takes no more requests.
    pub(super) fn has_ended(&self) -> bool {
        self.questions.is_closed()
    }

    /// Asks and waits for the answer, without its tag. The caller bounds the time.
    pub(super) async fn ask(&self, tag: u64, frame: Frame) -> Result<Frame, PeerRequestError> {
        let ended = || PeerRequestError::Ended { text: "it was closed before".to_owned() };
        let (answer, answered) = oneshot::channel();
        self.questions.try_send(PendingRequest { tag, frame, answer }).map_err(|error| match error {
            mpsc::error::TrySendError::Full(_) => PeerRequestError::Busy,
            mpsc::error::TrySendError::Closed(_) => ended(),
        })?;
        answered.await.unwrap_or_else(|_| Err(ended()))
    }
}

impl Drop for RequestLink {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn answer_all(connection: PeerConnection, mut asked: mpsc::Receiver<PendingRequest>) {
    let Frames { reader, mut writer } = connection.into_frames();
    let mut answers = frames(reader, ASK_BYTES_MAX);
    let mut waiting = Waiting::new();
    let text = loop {
        tokio::select! {
            biased;
            answer = answers.next() => match answer {
                Some(Ok(frame)) => if let Err(error) = hand_out(&frame, &mut waiting) { break error.to_string() },
                Some(Err(error)) => break error.to_string(),
                None => break "the member closed it".to_owned(),
            },
            question = asked.recv() => {
                let Some(question) = question else { return };
                if question.answer.is_closed() {
                    continue;
                }
                // Remove the requests whose callers have stopped waiting.
                waiting.retain(|_, answer| !answer.is_closed());
                if waiting.len() >= IN_FLIGHT_MAX {
                    drop(question.answer.send(Err(PeerRequestError::Busy)));
                    continue;
                }
                waiting.insert(question.tag, question.answer);
                // No answers are delivered while this write waits. It can't wait for ever: a request that times out takes the
                // connection out of use.
                if let Err(error) = writer.send(&question.frame).await {
                    break error.to_string();
                }
            }
        }
    };
    let ended = PeerRequestError::Ended { text };
    for answer in waiting.into_values() {
        drop(answer.send(Err(ended.clone())));
    }
    refuse_all(asked, &ended);
}

fn hand_out(frame: &Frame, waiting: &mut Waiting) -> std::io::Result<()> {
    let (tag, answer) = untag(frame)?;
    if let Some(waiter) = waiting.remove(&tag) {
        drop(waiter.send(Ok(answer)));
    }
    Ok(())
}

fn refuse_all(mut asked: mpsc::Receiver<PendingRequest>, error: &PeerRequestError) {
    asked.close();
    while let Ok(question) = asked.try_recv() {
        drop(question.answer.send(Err(error.clone())));
    }
}
