//! Operating a cluster that docs/secure-cluster.md has made: its recipes, and the advice of `doctor`, errors and runbooks.

mod advice;
mod cells;
mod certificates;
mod faults;
mod import;
mod locks;
mod members;
mod recovery;
mod site;
mod verdicts;
