//! The line with which `cluster status`, `doctor` and `top` begin if no lock is granted.

/// `NO LOCK IS GRANTED in cell eu: every resource is closed until it is opened`
pub(crate) fn not_granting(cell: Option<&str>, why: &str) -> String {
    let cell = cell.map(|name| format!(" in cell {name}")).unwrap_or_default();
    format!("NO LOCK IS GRANTED{cell}: {why}")
}
