//! Metrics of client connections and their traffic.

use crate::metrics::row::{Row, Section, label};
use kunci_process::MemoryPool;

pub(super) const SECTION: Section = Section { title: "Connections", rows: ROWS, below: "" };

const POOLS: [(&str, MemoryPool); 2] =
    [("connections", MemoryPool::Connections), ("requests", MemoryPool::Requests)];

const ROWS: &[Row] = &[
    Row::gauge(
        "kunci_connections",
        &[label("protocol", "`http`, `native`")],
        "Open client connections. In every metric, `protocol` can also be `redis`, `etcd` or `zookeeper` if that protocol is on.",
        |from, out| {
            for (protocol, measures) in from.protocols() {
                out.under(
                    &[("protocol", protocol)],
                    u64::try_from(measures.connections()).unwrap_or(u64::MAX),
                );
            }
        },
    ),
    Row::gauge(
        "kunci_connections_max",
        &[label("protocol", "")],
        "The limit on open connections.",
        |from, out| {
            for (protocol, measures) in from.protocols() {
                out.under(
                    &[("protocol", protocol)],
                    u64::try_from(measures.connections_max()).unwrap_or(u64::MAX),
                );
            }
        },
    ),
    Row::counter(
        "kunci_connections_opened_total",
        &[label("protocol", "")],
        "Connections that were accepted.",
        |from, out| {
            from.protocols()
                .for_each(|(protocol, measures)| out.under(&[("protocol", protocol)], measures.opened.get()));
        },
    ),
    Row::gauge(
        "kunci_client_bytes",
        &[label("pool", "`connections`, `requests`")],
        "The [memory](policy.md#memory) that is reserved for clients.",
        |from, out| {
            for (name, pool) in POOLS {
                out.under(&[("pool", name)], from.more.memory.used_bytes(pool) as u64);
            }
        },
    ),
    Row::gauge("kunci_client_bytes_max", &[label("pool", "")], "The limit on that memory.", |from, out| {
        for (name, pool) in POOLS {
            out.under(&[("pool", name)], from.more.memory.bytes_max(pool) as u64);
        }
    }),
    Row::counter(
        "kunci_client_memory_shortages_total",
        &[],
        "Times that a client was refused or slowed down because of that limit.",
        |from, out| out.one(from.more.memory.shortages()),
    ),
    Row::gauge(
        "kunci_key_watches",
        &[],
        "Open watches of keys and znodes, which waiting Redis, etcd and ZooKeeper clients use.",
        |from, out| {
            let open = from.foreign.iter().map(|foreign| foreign.watches.taken());
            open.for_each(|watches| out.one(u64::try_from(watches).unwrap_or(u64::MAX)));
        },
    ),
    Row::counter(
        "kunci_received_bytes_total",
        &[label("protocol", "")],
        "Bytes received from clients.",
        |from, out| {
            from.protocols().for_each(|(protocol, measures)| {
                out.under(&[("protocol", protocol)], measures.received.get());
            });
        },
    ),
    Row::counter(
        "kunci_sent_bytes_total",
        &[label("protocol", "")],
        "Bytes sent to clients.",
        |from, out| {
            from.protocols()
                .for_each(|(protocol, measures)| out.under(&[("protocol", protocol)], measures.sent.get()));
        },
    ),
];
