//! The kinds of commands. No match here has a wildcard, so a new command doesn't compile until it has a kind, and a new kind
//! doesn't compile until it can be drawn.
#![deny(clippy::wildcard_enum_match_arm, clippy::match_wildcard_for_single_variants)]

use super::history::RandomHistory;
use kunci_core::cell::{CellCommand, MigrationCommand};
use kunci_core::command::{Acquire, Command, OpenResources};
use kunci_core::import::ImportAction;
use kunci_core::key::KeyRequest;
use kunci_core::key::tree::TreeAction;
use kunci_core::session::SessionCommand;
use kunci_types::CloseFor;

macro_rules! kinds {
    ($($kind:ident: $weight:literal => $draw:ident,)*) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub(super) enum CommandKind {
            $($kind,)*
        }

        impl CommandKind {
            pub(super) const ALL: &[Self] = &[$(Self::$kind,)*];

            /// How often it is drawn, relative to the other kinds.
            pub(super) const fn weight(self) -> u64 {
                match self {
                    $(Self::$kind => $weight,)*
                }
            }

            /// A command of this kind for the cluster at `at`, unless no node would propose one now.
            pub(super) fn draw(self, history: &RandomHistory, at: usize) -> Option<Command> {
                match self {
                    $(Self::$kind => history.$draw(at),)*
                }
            }
        }
    };
}

kinds! {
    Acquire: 40 => acquire,
    StartJob: 25 => start_job,
    Succeed: 8 => succeed,
    Fail: 6 => fail,
    SetClock: 3 => set_clock,
    Renew: 10 => renew,
    Release: 8 => release,
    Cancel: 3 => cancel,
    Detach: 4 => detach,
    Abandon: 2 => abandon,
    ForceRelease: 3 => force_release,
    Transfer: 4 => transfer,
    BeginSession: 6 => begin_session,
    KeepSession: 6 => keep_session,
    EndSession: 1 => end_session,
    EndGuardedSessions: 1 => end_guarded_sessions,
    ForceSession: 1 => force_session,
    Transact: 30 => transact,
    BeginEtcdSession: 5 => begin_etcd_session,
    KeepEtcdSession: 4 => keep_etcd_session,
    EndEtcdSession: 2 => end_etcd_session,
    ReadEtcdSessions: 1 => read_etcd_sessions,
    TimeOfDay: 1 => time_of_day,
    BeginTreeSession: 6 => begin_tree_session,
    ResumeTreeSession: 1 => resume_tree_session,
    KeepTreeSession: 4 => keep_tree_session,
    CloseTreeSession: 1 => close_tree_session,
    CallTree: 30 => call_tree,
    TakeOver: 3 => take_over,
    Close: 2 => close,
    OpenClosure: 4 => open_closure,
    OpenResource: 3 => open_resource,
    RemoveJob: 2 => remove_job,
    SetPolicy: 2 => set_policy,
    ChangeAccess: 2 => change_access,
    Configure: 1 => configure,
    RaiseRevision: 1 => raise_revision,
    RaiseFeatureLevel: 3 => raise_feature_level,
    Merge: 60 => merge,
    BeginImport: 5 => begin_import,
    CopyImport: 40 => copy_import,
    FinishImport: 15 => finish_import,
    AbortImport: 3 => abort_import,
    AddCell: 2 => add_cell,
    ReplaceCell: 30 => replace_cell,
    JoinFederation: 30 => join_federation,
    SetMembers: 1 => set_members,
    Learn: 50 => learn,
    Adopt: 20 => adopt,
    Drain: 10 => drain,
    Advance: 60 => advance,
    AbortMove: 2 => abort_move,
    BeginMove: 10 => begin_move,
    Seal: 30 => seal,
    Unbind: 60 => unbind,
    Remember: 10 => remember,
    Receive: 150 => receive,
    Discard: 10 => discard,
    Forget: 2 => forget,
    Rejoin: 60 => rejoin,
    Leave: 1 => leave,
    Retire: 20 => retire,
    GiveUp: 20 => give_up,
    Inherit: 30 => inherit,
    JoinInPlace: 30 => join_in_place,
    NoteBackup: 1 => note_backup,
}

impl CommandKind {
    pub(super) fn of(command: &Command) -> Self {
        match command {
            Command::Acquire(Acquire { job: Some(_), .. }) => Self::StartJob,
            Command::Acquire(_) => Self::Acquire,
            Command::Renew(_) => Self::Renew,
            Command::Release(release) if release.close_for == Some(CloseFor::from_ms(0)) => Self::Succeed,
            Command::Release(release) if release.close_for.is_none() && release.report.is_some() => {
                Self::Fail
            }
            Command::Release(_) => Self::Release,
            Command::Cancel(_) => Self::Cancel,
            Command::Detach(_) => Self::Detach,
            Command::Abandon(_) => Self::Abandon,
            Command::ForceRelease(_) => Self::ForceRelease,
            Command::Transfer(_) => Self::Transfer,
            Command::Close(_) => Self::Close,
            Command::Open(OpenResources::Closure { .. }) => Self::OpenClosure,
            Command::Open(OpenResources::Resource(_)) => Self::OpenResource,
            Command::RemoveJob(_) => Self::RemoveJob,
            Command::SetClock(_) => Self::SetClock,
            Command::Keys(asked) => Self::of_keys(&asked.request),
            Command::Session(SessionCommand::Begin(_)) => Self::BeginSession,
            Command::Session(SessionCommand::Keep(_)) => Self::KeepSession,
            Command::Session(SessionCommand::End(_)) => Self::EndSession,
            Command::Session(SessionCommand::EndGuarded(_)) => Self::EndGuardedSessions,
            Command::Session(SessionCommand::Force { .. }) => Self::ForceSession,
            Command::TakeOver => Self::TakeOver,
            Command::SetPolicy(_) => Self::SetPolicy,
            Command::RaiseRevision(_) => Self::RaiseRevision,
            Command::RaiseFeatureLevel(_) => Self::RaiseFeatureLevel,
            Command::ChangeAccess(_) => Self::ChangeAccess,
            Command::Configure(_) => Self::Configure,
            Command::Merge(_) => Self::Merge,
            Command::Cell(command) => Self::of_cell(command),
            Command::Import(command) => match command.action {
                ImportAction::Begin(_) => Self::BeginImport,
                ImportAction::Copy(..) => Self::CopyImport,
                ImportAction::Finish(_) => Self::FinishImport,
                ImportAction::Abort => Self::AbortImport,
            },
        }
    }

    fn of_keys(request: &KeyRequest) -> Self {
        match request {
            KeyRequest::Transact(_) => Self::Transact,
            KeyRequest::BeginSession { .. } => Self::BeginEtcdSession,
            KeyRequest::KeepAlive(_) => Self::KeepEtcdSession,
            KeyRequest::EndSession(_) => Self::EndEtcdSession,
            KeyRequest::ReadSession(_) | KeyRequest::ListSessions => Self::ReadEtcdSessions,
            KeyRequest::TimeOfDay { .. } => Self::TimeOfDay,
            KeyRequest::Tree(request) => match request.action {
                TreeAction::Begin { .. } => Self::BeginTreeSession,
                TreeAction::Resume { .. } => Self::ResumeTreeSession,
                TreeAction::KeepAlive(_) => Self::KeepTreeSession,
                TreeAction::Close(_) => Self::CloseTreeSession,
                TreeAction::Run(..) => Self::CallTree,
            },
        }
    }

    fn of_cell(command: &CellCommand) -> Self {
        match command {
            CellCommand::Add { .. } => Self::AddCell,
            CellCommand::Replace(..) => Self::ReplaceCell,
            CellCommand::Join(..) => Self::JoinFederation,
            CellCommand::SetMembers(_) => Self::SetMembers,
            CellCommand::Learn(_) => Self::Learn,
            CellCommand::Adopt(..) => Self::Adopt,
            CellCommand::Drain { .. } => Self::Drain,
            CellCommand::Advance(_) => Self::Advance,
            CellCommand::Abort(_) => Self::AbortMove,
            CellCommand::Leave => Self::Leave,
            CellCommand::Retire => Self::Retire,
            CellCommand::GiveUp(..) => Self::GiveUp,
            CellCommand::Inherit(..) => Self::Inherit,
            CellCommand::JoinInPlace(..) => Self::JoinInPlace,
            CellCommand::NoteBackup(_) => Self::NoteBackup,
            CellCommand::Migrate(step) => match step {
                MigrationCommand::Begin { .. } => Self::BeginMove,
                MigrationCommand::Seal(_) => Self::Seal,
                MigrationCommand::Unbind(_) => Self::Unbind,
                MigrationCommand::Remember(_) => Self::Remember,
                MigrationCommand::Receive(_) => Self::Receive,
                MigrationCommand::Discard(..) => Self::Discard,
                MigrationCommand::Forget(..) => Self::Forget,
                MigrationCommand::Rejoin(..) => Self::Rejoin,
            },
        }
    }

    /// The kinds that bring unfinished work to its end. No history leaves them out.
    pub(super) const FINISHING: &[Self] = &[
        Self::RaiseFeatureLevel,
        Self::Merge,
        Self::ReplaceCell,
        Self::JoinFederation,
        Self::Learn,
        Self::Adopt,
        Self::Advance,
        Self::Seal,
        Self::Unbind,
        Self::Receive,
        Self::Discard,
        Self::Retire,
        Self::GiveUp,
        Self::Inherit,
        Self::JoinInPlace,
    ];
}
