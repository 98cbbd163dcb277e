//! All metrics, grouped by the headings of `docs/metrics.md`.

mod cells;
mod connections;
mod disk;
mod jobs;
mod leadership;
mod locks;
mod log;
mod node;
mod requests;
mod time;

use super::row::Section;

/// All of them, in the order in which they are shown.
pub(super) const ALL: [Section; 10] = [
    node::SECTION,
    requests::SECTION,
    connections::SECTION,
    locks::SECTION,
    jobs::SECTION,
    leadership::SECTION,
    log::SECTION,
    disk::SECTION,
    time::SECTION,
    cells::SECTION,
];
