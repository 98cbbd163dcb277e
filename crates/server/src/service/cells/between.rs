//! The questions that one cell's leader asks another's, and their answers.

use crate::service::{CallSource, Service, refusal};
use bytes::Bytes;
use futures::future::BoxFuture;
use kunci_api::wire::{Code, Problem};
use kunci_core::DecodeError;
use kunci_core::LockTable;
use kunci_core::cell::{
    CellCommand, CellNumber, ForceNotice, MigrationCommand, OutcomePage, RootSettings, ShardPart,
};
use std::sync::{Arc, Weak};

/// What a cell can ask. Each may be asked twice.
#[derive(Clone, Copy)]
pub(crate) enum CellQuestion {
    /// It has the version of the report that is known, if any. The answer is empty if that is still current.
    Report,
    Settings,
    /// How many bytes of state the cell has room for.
    Room,
    /// The cell's feature level. A node of 0.4.0 doesn't know this question.
    Level,
    /// It has an [`OutcomePage`] to remember.
    Outcomes,
    /// It has a [`ShardPart`]. The answer says where the next one begins.
    Part,
    /// It has a cell's number. The answer has a line for each lease that that cell has granted.
    Granted,
    /// It has a [`ForceNotice`].
    Forced,
}

impl CellQuestion {
    pub(crate) const ALL: [Self; 8] = [
        Self::Report,
        Self::Settings,
        Self::Room,
        Self::Level,
        Self::Outcomes,
        Self::Part,
        Self::Granted,
        Self::Forced,
    ];

    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Report => "report",
            Self::Settings => "settings",
            Self::Room => "room",
            Self::Level => "level",
            Self::Outcomes => "outcomes",
            Self::Part => "part",
            Self::Granted => "granted",
            Self::Forced => "forced",
        }
    }
}

/// How the service reaches other cells. Each call returns the body of a successful response.
pub(crate) trait CellCaller: Send + Sync {
    fn ask(
        &self,
        cell: CellNumber,
        question: CellQuestion,
        body: Vec<u8>,
    ) -> BoxFuture<'_, Result<Bytes, Box<Problem>>>;

    /// Posts JSON to a public route as if this client had sent it to this node.
    fn post_as(
        &self,
        client: CallSource,
        path: String,
        json: String,
    ) -> BoxFuture<'_, Result<Bytes, Box<Problem>>>;
}

impl Service {
    /// Reaches other cells through `caller`, for as long as that exists.
    pub(crate) fn call_cells_with(&self, caller: &Arc<dyn CellCaller>) {
        self.cell.caller.get_or_init(|| Arc::downgrade(caller));
    }

    pub(super) fn cell_caller(&self) -> Result<Arc<dyn CellCaller>, Box<Problem>> {
        let caller = self.cell.caller.get().and_then(Weak::upgrade);
        caller.ok_or_else(|| {
            Problem::new(Code::PeerUnreachable, "this node is starting or stopping: ask again").into()
        })
    }

    pub(super) async fn ask_cell(
        &self,
        cell: CellNumber,
        question: CellQuestion,
        body: Vec<u8>,
    ) -> Result<Bytes, Box<Problem>> {
        self.cell_caller()?.ask(cell, question, body).await
    }

    /// As [`Self::ask_cell`], with an error that names the cell to an operator.
    pub(super) async fn ask_for_operator(
        &self,
        cell: CellNumber,
        question: CellQuestion,
        body: Vec<u8>,
    ) -> Result<Bytes, Box<Problem>> {
        self.ask_cell(cell, question, body).await.map_err(|problem| {
            let name = self.federation().map(|view| view.name_of(cell).to_owned()).unwrap_or_default();
            Problem::new(
                Code::PeerUnreachable,
                format!("the request to cell {name} has failed: {}", problem.detail),
            )
            .into()
        })
    }

    /// Answers another cell.
    pub(crate) async fn answer_cell(
        &self,
        question: CellQuestion,
        body: &[u8],
    ) -> Result<Vec<u8>, Box<Problem>> {
        Ok(match question {
            CellQuestion::Report => {
                let known = body.try_into().ok().map(u64::from_be_bytes);
                self.report_after(known).await?.map(|report| report.encode()).unwrap_or_default()
            }
            CellQuestion::Settings => {
                let settings = self.replica.read(RootSettings::of).await.map_err(refusal::undecided)?.value;
                settings.map(|settings| settings.encode()).unwrap_or_default()
            }
            CellQuestion::Room => {
                let room = self
                    .replica
                    .local_view(|table| table.policy().state_bytes_max.saturating_sub(table.state_bytes()));
                room.value.to_be_bytes().into()
            }
            CellQuestion::Level => {
                self.replica.local_view(LockTable::feature_level).value.get().to_be_bytes().into()
            }
            CellQuestion::Outcomes => {
                self.commit_migration(MigrationCommand::Remember(readable(OutcomePage::decode(body))?))
                    .await?;
                Vec::new()
            }
            CellQuestion::Forced => {
                self.replica.take_notice(&readable(ForceNotice::decode(body))?);
                Vec::new()
            }
            CellQuestion::Part => self.take_part(readable(ShardPart::decode(body))?).await?,
            CellQuestion::Granted => {
                self.granted_by(body.first().and_then(|number| CellNumber::new((*number).into()))).await
            }
        })
    }

    async fn take_part(&self, part: ShardPart) -> Result<Vec<u8>, Box<Problem>> {
        let of = part.of.clone();
        let expected = || {
            let cursor = self.replica.local_view(|table| table.expected_part(&of)).value;
            cursor.ok_or_else(|| {
                Box::new(Problem::new(Code::NotReady, "the target waits for the reports of other cells"))
            })
        };
        expected()?;
        self.commit_migration(MigrationCommand::Receive(Box::new(part))).await?;
        Ok(expected()?.encode())
    }

    pub(super) async fn commit_migration(&self, step: MigrationCommand) -> Result<(), Box<Problem>> {
        self.commit_step(CellCommand::Migrate(step)).await
    }
}

/// A message of another cell, or the error that it can't be read.
pub(super) fn readable<T>(decoded: Result<T, DecodeError>) -> Result<T, Box<Problem>> {
    decoded.map_err(|error| Problem::new(Code::Invalid, error.to_string()).into())
}
