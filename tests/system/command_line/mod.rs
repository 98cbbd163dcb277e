//! The program against a scripted server, where leases have to run out.

mod exec_as_root;
mod exec_interrupt;
mod exec_loss;
mod silent;
mod slow_lookup;
