//! Tests of the `kunci` program against a scripted server that have to wait for leases to expire.

mod exec_as_root;
mod exec_loss;
mod silent;
mod slow_lookup;
