//! The three calls by which a cluster joins a federation. An operator of each side has to agree, since cells trust each other.

use crate::service::read::stamped;
use crate::service::{AdmittedCall, CallKind, CallSource, Outcome, Refused, Service, refusal};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use futures::future::join_all;
use kunci_api::wire::{AddCellRequest, CandidateBody, CellsBody, Code, Invalid, InvitationBody, Problem};
use kunci_core::DecodeError;
use kunci_core::cell::{
    Candidate, CellCommand, CellNumber, CellRecord, CellRefusal, CellReport, CellStanding, Federation,
    FederationId, Placements,
};
use kunci_types::{Quoted, ReplicationMode, ResourceScope, Revision};
use std::sync::Arc;

/// An invitation for an empty cluster that replaces a cell begins with this.
const IN_PLACE: &str = "in-place.";
const NAME_BYTES_MAX: usize = 32;
/// More than a cluster has.
const MEMBERS_MAX: usize = 32;

impl Service {
    /// Describes this cluster to the federation that it is to join.
    pub(crate) async fn candidate(&self, from: &CallSource) -> Outcome<CandidateBody> {
        let admitted = self.admit_joining(from).await?;
        let (cluster, members) = (self.cluster_id(), self.replica.cell_members());
        let answered = self.read(&admitted, |table| table.candidate(cluster, members)).await?;
        let candidate = answered.value.as_ref().map_err(|why| self.refuse(refusal::cell_unchanged(why)))?;
        Ok(stamped(&answered, |_| CandidateBody { candidate: URL_SAFE_NO_PAD.encode(candidate.encode()) }))
    }

    /// Adds a candidate to this cluster's federation, or puts it in place of a lost cell.
    pub(crate) async fn add_cell(&self, asked: AddCellRequest, from: &CallSource) -> Outcome<InvitationBody> {
        let admitted = self.admit_joining(from).await?;
        let AddCellRequest { name, candidate, root_name, replace, without_backup } = asked;
        let root_name = root_name.unwrap_or_else(|| "root".to_owned());
        let candidate = check_name("name", &name)
            .and(check_name("rootName", &root_name))
            .and(decoded("candidate", &candidate, Candidate::decode))
            .map_err(|invalid| self.refuse(invalid))?;
        self.check_reaches(&candidate).await?;
        let is_in_place = candidate.cell.is_none() && (replace || self.lists_as_owner(&candidate));
        let command = if replace {
            self.check_is_silent(&name, &candidate)?;
            let cell = self
                .replaced_cell(&name, &candidate, without_backup)
                .map_err(|why| self.refuse(refusal::cell_unchanged(&why)))?;
            CellCommand::Replace(name, replacement(candidate, cell))
        } else if without_backup {
            let text =
                "it is only for a cluster that replaces a lost cell: expected `replace` too".to_owned();
            return Err(self.refuse(Invalid::Value { field: "withoutBackup".to_owned(), text }));
        } else {
            let (cluster, members) = (self.cluster_id(), self.replica.cell_members());
            let root = CellRecord {
                name: root_name,
                cluster,
                since: Revision::ZERO,
                version: 0,
                members,
                standing: CellStanding::Member,
            };
            CellCommand::Add { name, candidate, root }
        };
        self.change_cell(command, &admitted).await?;
        let answered = self.read(&admitted, |table| table.cell_report()).await?;
        let Some(CellReport { view, revision }) = answered.value.clone() else {
            return Err(self.astray(&answered));
        };
        // The new cell reads the rest from the others.
        let view =
            Arc::new(Federation { placements: Placements::default(), moves: Vec::new(), ..(*view).clone() });
        let mut invitation = if is_in_place { IN_PLACE } else { "" }.to_owned();
        URL_SAFE_NO_PAD.encode_string(CellReport { view, revision }.encode(), &mut invitation);
        Ok(stamped(&answered, |_| InvitationBody { invitation }))
    }

    /// The cell whose place a candidate asks for: that of its backup, or else the named one.
    fn replaced_cell(
        &self,
        name: &str,
        candidate: &Candidate,
        without_backup: bool,
    ) -> Result<(FederationId, CellNumber), CellRefusal> {
        let view = self.federation().ok_or(CellRefusal::NoFederation)?;
        let number = view.named(name).ok_or(CellRefusal::UnknownCell)?;
        candidate.cell.or(without_backup.then_some((view.id, number))).ok_or(CellRefusal::NotItsBackup)
    }

    /// Whether an earlier call has put this cluster in place of a cell that owns names. It must not join as if those were new.
    fn lists_as_owner(&self, candidate: &Candidate) -> bool {
        self.federation().is_some_and(|view| {
            let mut cells =
                view.placements.iter().map(|(_, one)| one.cell).chain(view.moves.iter().map(|one| one.to));
            cells.any(|cell| view.cell(cell).is_some_and(|cell| cell.cluster == candidate.cluster))
        })
    }

    /// Makes this cluster the cell that the invitation has for it.
    pub(crate) async fn join(&self, asked: &InvitationBody, from: &CallSource) -> Outcome<CellsBody> {
        let admitted = self.admit_joining(from).await?;
        let in_place = asked.invitation.strip_prefix(IN_PLACE);
        let report = decoded("invitation", in_place.unwrap_or(&asked.invitation), CellReport::decode)
            .map_err(|invalid| self.refuse(invalid))?;
        let command = if in_place.is_some() { CellCommand::JoinInPlace } else { CellCommand::Join };
        self.change_cell(command(self.cluster_id(), report), &admitted).await?;
        self.read_cells(&admitted, from).await
    }

    /// A cell reads the root's access rules and speaks for its callers, so joining needs the right `access` too.
    async fn admit_joining(&self, from: &CallSource) -> Result<AdmittedCall, Box<Refused>> {
        let mut admitted = self.admit(from, CallKind::ChangeMembers, ResourceScope::everything()).await?;
        self.admit_also(&mut admitted, CallKind::ChangeAccess, ResourceScope::everything()).await?;
        let problem = if self.replication() == ReplicationMode::Priority {
            Problem::new(Code::NotEnabled, "a priority cluster can't be a cell: expected a quorum cluster")
        } else if self.replica.cell_members().is_empty() {
            Problem::new(
                Code::NoLeader,
                "the cluster hasn't recorded its addresses yet; nothing was proposed",
            )
        } else if let Err(why) = self.replica.local_view(|table| table.check_has_no_import("")).value
            && self.federation().is_none_or(|view| view.others().is_empty())
        {
            refusal::cell_unchanged(&why)
        } else {
            return Ok(admitted);
        };
        Err(self.refuse(problem))
    }

    /// A cell that could never be reached would hold up the others until it is given up, so it isn't added.
    async fn check_reaches(&self, candidate: &Candidate) -> Result<(), Box<Refused>> {
        let members = candidate.members.iter().take(MEMBERS_MAX);
        let checks =
            join_all(members.map(|member| self.replica.check_reaches(candidate.cluster, member))).await;
        if checks.iter().any(Result::is_ok) {
            return Ok(());
        }
        let why = checks.into_iter().find_map(Result::err).unwrap_or_default();
        Err(self.refuse(Problem::new(
            Code::PeerUnreachable,
            format!("no member of that cluster answers at its peer address: {why}"),
        )))
    }

    fn check_is_silent(&self, name: &str, candidate: &Candidate) -> Result<(), Box<Refused>> {
        let Some(view) = self.federation() else { return Ok(()) };
        let mut answering = self.cell.contacts.reachable(&view).iter().filter_map(|number| view.cell(number));
        if answering.any(|cell| cell.name == name && cell.cluster != candidate.cluster) {
            let detail = format!(
                "cell {name} has answered within the last seconds: stop all its old nodes for good, then ask again"
            );
            return Err(self.refuse(Problem::new(Code::UnsafeChange, detail)));
        }
        Ok(())
    }
}

/// The candidate as the federation records it in place of `cell`.
///
/// Until an empty cluster has joined, it is a lone cluster, which grants every name. No cell may send a client there, so its record
/// has no addresses for clients. Its leader adds them after the join, as it does after a change of its members.
fn replacement(mut candidate: Candidate, cell: (FederationId, CellNumber)) -> Candidate {
    if candidate.cell.replace(cell).is_none() {
        candidate.members.iter_mut().for_each(|member| member.address.clear());
    }
    candidate
}

fn check_name(field: &str, name: &str) -> Result<(), Invalid> {
    let is_plain = name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'));
    if is_plain && (1..=NAME_BYTES_MAX).contains(&name.len()) && !name.starts_with('-') {
        return Ok(());
    }
    let text = format!(
        "{} can't name a cell: expected 1 to {NAME_BYTES_MAX} lower-case letters, digits and dashes, such as eu-west",
        Quoted(name)
    );
    Err(Invalid::Value { field: field.to_owned(), text })
}

fn decoded<T>(field: &str, text: &str, decode: fn(&[u8]) -> Result<T, DecodeError>) -> Result<T, Invalid> {
    let bytes = URL_SAFE_NO_PAD.decode(text).map_err(|_| "it isn't base64url".to_owned());
    bytes.and_then(|bytes| decode(&bytes).map_err(|error| error.to_string())).map_err(|why| Invalid::Value {
        field: field.to_owned(),
        text: format!("{why}: expected the text that the other cluster returned"),
    })
}
