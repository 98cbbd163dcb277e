//! The table of which cells answer which call. A call that can't be read stays here, where its handler says what is wrong.

use crate::http_format::query::{decode, parameter};
use crate::http_format::terraform;
use crate::service::shard_of;
use http::request::Parts;
use kunci_core::cell::{CellNumber, CellSet, Federation, RESTORE_CLOSURE, Shard};
use kunci_types::ResourceName;
use serde_json::Value;

/// How a call is answered in a federation.
#[derive(Clone)]
pub(super) enum CellPlan {
    /// By this cell.
    Here,
    /// By the cell that owns this resource.
    Owner(ResourceName),
    /// By the cell with this name, or else by this one.
    Named(String),
    /// By the root.
    Root,
    /// By the root, which then waits for the other cells to have the change.
    Settings,
    /// As [`Self::Settings`], and then by all other cells, which end the removed caller's leases.
    RemovedCaller,
    /// By the cell that has the session.
    Session,
    /// Each lease by its cell.
    Renewals,
    /// By the cells with names under this prefix, in one stream.
    Events(String),
    /// By the cells with names under this prefix, in one page.
    Page(String, PageOrder),
    /// By the cells that own a part of this shard.
    Moves(Shard),
    /// By all cells.
    Guards,
    /// By all cells that answer.
    Cells,
}

/// Who owns the names of a call, according to one cell.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Ownership {
    /// No move affects the call.
    Unneeded,
    /// Some of the names are on their way.
    Changing,
    /// This number is equal in two views that have the same owners.
    Is(u64),
}

/// What a page lists, and in which order.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum PageOrder {
    Names,
    LongestQueue,
    NextEnd,
    Sessions,
    Jobs,
}

impl CellPlan {
    /// The plan for a call of this route.
    pub(super) fn of(route: &str, parts: &Parts, body: &[u8]) -> Self {
        Self::read(route, parts, body).unwrap_or(Self::Here)
    }

    fn read(route: &str, parts: &Parts, body: &[u8]) -> Option<Self> {
        let json = || kunci_api::wire::parse::<Value>(body).ok();
        let segment = || decode("path", parts.uri.path().split('/').nth(2)?).ok();
        let owner = |name: &str| ResourceName::parse_listed(name).ok().map(Self::Owner);
        let query = |name| parameter(parts.uri.query(), name);
        let is_read = parts.method.is_safe();
        Some(match route {
            "/acquire" => owner(json()?["resources"][0].as_str()?)?,
            "/fencing-rejections" => owner(json()?["resource"].as_str()?)?,
            "/leases/renew" => Self::Renewals,
            "/events" => Self::Events(query("prefix").unwrap_or_default()),
            "/locks" => Self::Page(query("prefix").unwrap_or_default(), PageOrder::Names),
            "/jobs" => Self::Page(query("prefix").unwrap_or_default(), PageOrder::Jobs),
            "/jobs/{resource}" => owner(&segment()?)?,
            "/hot" => Self::Page(String::new(), PageOrder::LongestQueue),
            "/expiring" => Self::Page(String::new(), PageOrder::NextEnd),
            "/sessions" if is_read => {
                Self::Page(query("resource").map(|name| name + "/").unwrap_or_default(), PageOrder::Sessions)
            }
            "/guards/end" => Self::Guards,
            "/cells" => Self::Cells,
            "/cells/remove" if json()?["lost"] == true => Self::Root,
            "/cells/remove" => Self::Named(json()?["name"].as_str()?.to_owned()),
            "/cells/move" | "/cells/preview" | "/cells/abort" => {
                let json = json()?;
                Self::Moves(shard_of(json["namespace"].as_str()?, json["slots"].as_str()).ok()?)
            }
            "/cells/add" if json()?["replace"] != true => Self::Root,
            "/access" => Self::Root,
            "/closures/{id}" if segment()?.starts_with("closed-range:") => {
                Self::Named(segment()?.split(':').nth(1)?.to_owned())
            }
            "/closures/{id}" if segment()? == RESTORE_CLOSURE => Self::Here,
            "/closures/{id}" | "/policy" | "/login" | "/logout" if !is_read => Self::Settings,
            _ if route.starts_with("/access/callers/") && query("endLeases").as_deref() == Some("true") => {
                Self::RemovedCaller
            }
            _ if route.starts_with("/access/") && !is_read => Self::Settings,
            _ if route.starts_with("/locks/") || route == terraform::ROUTE => owner(&segment()?)?,
            _ if route.starts_with("/sessions/") => Self::Session,
            _ => Self::Here,
        })
    }

    /// What all cells must agree on, before and after their answers. Otherwise a name may have moved past the call.
    pub(super) fn owners(&self, view: &Federation) -> Ownership {
        match self {
            Self::Page(_, PageOrder::Sessions) => Ownership::Unneeded,
            Self::Page(prefix, _) => view.ownership_of(prefix).map_or(Ownership::Changing, Ownership::Is),
            // Each source itself reports the caller's sealed leases, so the moves of other names needn't end first.
            Self::RemovedCaller => {
                let epochs =
                    view.placements.iter().map(|(_, one)| one.epoch.get() * u64::from(one.slots.count()));
                Ownership::Is(epochs.fold(0, u64::wrapping_add))
            }
            _ => Ownership::Unneeded,
        }
    }

    /// The cells to ask, according to one cell's view.
    pub(super) fn cells(&self, view: &Federation) -> CellSet {
        match self {
            Self::Here | Self::Named(_) | Self::Session | Self::Renewals => view.me.into(),
            Self::Owner(name) => view.placements.of_name(name).cell.into(),
            Self::Root | Self::Settings => CellNumber::ROOT.into(),
            Self::Page(prefix, PageOrder::Sessions) if prefix.is_empty() => view.all(),
            Self::Events(prefix) | Self::Page(prefix, _) => view.cells_of(prefix),
            Self::Moves(shard) => {
                let placements = view.placements.of(&shard.namespace).iter();
                placements
                    .filter(|one| one.slots.intersection(shard.slots).is_some())
                    .map(|one| one.cell)
                    .collect()
            }
            Self::RemovedCaller | Self::Guards | Self::Cells => view.all(),
        }
    }
}
