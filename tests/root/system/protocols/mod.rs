//! Each command against real nodes, over the native protocol and over HTTP.

mod choice;
mod dashes;
mod elect;
mod exec;
mod exec_loss;
mod kinds;
mod nc;
mod same;
mod undecided;
mod waiting;
