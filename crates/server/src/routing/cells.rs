//! Routes calls between the cells of a federation, by the table in `plan`, and exchanges the cells' reports.

mod call;
pub(crate) mod events;
mod links;
mod merge;
mod plan;
mod reports;
mod route;

pub(super) use links::CellLinks;
pub(super) use reports::{exchange_reports, link_routes};
pub(crate) use route::across_cells;
