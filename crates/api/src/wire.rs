//! Every body, line and error code that nodes and clients exchange.

mod access;
mod access_token;
mod access_view;
mod acquire;
mod apply;
mod audit;
mod body;
mod cells;
mod closure;
mod cluster;
mod code;
mod event;
mod feature_level;
mod force;
mod grant;
pub mod import;
mod invalid;
mod job_view;
mod lease_id;
mod membership;
mod mode;
pub mod native;
mod number;
mod policy;
mod problem;
mod protocol;
mod recent;
mod release;
mod replication;
mod request;
mod rule_text;
mod run_once;
mod session;
mod session_body;
mod session_view;
mod terraform;
mod token_floor;
mod transfer;
mod verdict;
mod view;

pub use access::{
    AccessTokenRequest, AdminTokenRequest, CallerRequest, LimitsBody, ModeBody, ModeRequest, NewAccessToken,
    RoleRequest, RuleBody, access_right, access_scope, access_token_id, caller_name, prefix_or_resource,
    role_name,
};
pub use access_token::{AccessToken, TOKEN_NOT_IN_FORCE};
pub use access_view::{
    AccessBody, AccessChangeBody, AccessCheckBody, AccessTokenBody, CallerBody, RoleBody, WhoAmIBody,
};
pub use acquire::{AcquireArguments, AcquireRequest, AcquireSeveralRequest};
pub use apply::ApplyRequest;
pub use audit::{
    AUDIT_BACKUP, AUDIT_CELLS_CHANGED, AUDIT_SESSION_BEGAN, AUDIT_SESSION_ENDED, AuditBody, AuditRecord,
    AuditScanBody, audit_kinds,
};
pub use body::parse;
pub use cells::{
    AbortMoveRequest, AddCellRequest, CELL_HEADER, CandidateBody, CellAddressesBody, CellBody,
    CellRemovalBody, CellsBody, InvitationBody, MoveBody, MovePreviewBody, MovePreviewsBody, MoveRequest,
    MovesBody, PlacementBody, REASON_CROSS_CELL, REASON_WRONG_CELL, RemoveCellRequest,
};
pub use closure::{
    CloseArguments, CloseRequest, ClosedBody, ClosureBody, ClosuresBody, OpenedBody, closure_id,
};
pub use cluster::{ClusterBody, LiveBody, NodeBody, ReadyBody};
pub use code::{Applied, Code};
pub use event::{EventBody, HistoryBody, REASON_HOLD_LIMIT};
pub use feature_level::{RaiseLevelBody, RaiseLevelRequest};
pub use force::{ForceMode, ForcedLeaseBody};
pub use grant::{
    CancelAnswer, CancelBody, ForceReleaseBody, GrantBody, QueuedBody, ReleaseBody, RenewBody, RenewManyBody,
    RenewResult,
};
pub use invalid::Invalid;
pub use job_view::{JobRemovedBody, JobRunBody, JobStatusBody, JobsBody, ListedJobBody};
pub use lease_id::{lease_id_text, parse_lease_id, with_lease_id_text};
pub use membership::{
    AddBody, AddRequest, InitBody, InitRequest, RemoveBody, RemoveRequest, ReplaceBody, ReplaceRequest,
    TransferBody, TransferRequest,
};
pub use mode::ModeFields;
pub use policy::{PolicyAnswer, PolicyBody, PolicyChangeRequest};
pub use problem::{Problem, REASON_LATE, REASON_LEASES_REMAIN, REASON_MOVING};
pub use protocol::{FIRST_BYTES_MAX, Protocol};
pub use recent::{LoggedErrorBody, RecentBody};
pub use release::{EndedRequest, ReleaseArguments, ReleaseRequest};
pub use replication::{BEST_EFFORT, BEST_EFFORT_FIX, is_best_effort};
pub use request::{
    CancelRequest, Cancelled, FencingRejection, FencingRejectionBody, FencingRejectionRequest,
    ForceReleaseRequest, Forced, LEASES_MAX, LeaseToRenew, Proof, RenewManyRequest, RenewRequest, Renewed,
    listed_resource, resource,
};
pub use run_once::REASON_UNRELEASED;
pub use session::{
    LIMIT_LEASES_PER_SESSION, LIMIT_WAITERS_PER_SESSION, SESSION_PAGE_MAX, SessionProof, SessionRequest,
    parse_secret, parse_session_id, secret_hash, secret_text,
};
pub use session_body::{
    BeginSessionRequest, EndGuardedRequest, ForceEndRequest, GuardEndedBody, KeptBody, OwnSessionRequest,
    SessionBody, SessionEndedBody, SessionGrant, SessionTokensBody, SessionTokensRequest,
};
pub use session_view::{ListedSessionBody, SessionLeaseBody, SessionStatusBody, SessionsBody, guard_id};
pub use terraform::{TerraformLock, TerraformUnlock};
pub use token_floor::{TOKEN_FLOOR_MAX, TokenFloorBody, TokenFloorRequest};
pub use transfer::{LeaseTransferRequest, TransferArguments};
pub use verdict::{NoticeBody, VerdictBody, VerdictReason, VerdictWarning};
pub use view::{
    HOLDERS_SHOWN_MAX, HolderBody, ListBody, ListedBody, QueueBody, StatusBody, WITHOUT_END_MS, WaiterBody,
};
