//! Several nodes as processes on one machine: what an operator does with them.

mod access_tokens;
mod alerts;
mod audit;
mod backup;
mod doctor;
mod endpoints;
mod forming;
mod ipv6;
mod membership;
mod metrics;
mod old_copy;
mod orphans;
mod priority;
mod proxy;
mod restore;
mod series;
mod signals;
mod stop;
mod terraform;
mod tls;
mod top;
mod tty;
mod unread;
mod verdict;
