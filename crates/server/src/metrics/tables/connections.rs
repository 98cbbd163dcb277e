//! Clients' connections, and the bytes on them.

use crate::metrics::row::{Row, Section, label};

pub(super) const SECTION: Section = Section { title: "Connections", rows: ROWS, below: "" };

const ROWS: &[Row] = &[
    Row::gauge(
        "kunci_connections",
        &[label("protocol", "`http`, `native`")],
        "Open connections of clients. `protocol` is also `redis` or `etcd` where that door is open, in every metric that has this label.",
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
        "How many connections are allowed.",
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
        "kunci_key_watches",
        &[],
        "Open watches of keys, for clients of Redis and etcd that wait.",
        |from, out| {
            let open = from.foreign.iter().map(|foreign| foreign.watches.taken());
            open.for_each(|watches| out.one(u64::try_from(watches).unwrap_or(u64::MAX)));
        },
    ),
    Row::counter(
        "kunci_received_bytes_total",
        &[label("protocol", "")],
        "Bytes that clients sent.",
        |from, out| {
            from.protocols().for_each(|(protocol, measures)| {
                out.under(&[("protocol", protocol)], measures.received.get());
            });
        },
    ),
    Row::counter(
        "kunci_sent_bytes_total",
        &[label("protocol", "")],
        "Bytes that clients were sent.",
        |from, out| {
            from.protocols()
                .for_each(|(protocol, measures)| out.under(&[("protocol", protocol)], measures.sent.get()));
        },
    ),
];
