//! The messages of etcd's v3 API that lock clients use, for gRPC and for the JSON gateway.
//!
//! Names and numbers of fields are etcd's. A `oneof` is written as optional fields, which is the same on the wire.

/// Defines messages: structs with prost's encoding and the gateway's JSON. `as` names the enum of an `i32`.
macro_rules! messages {
    ($(
        $(#[doc = $doc:literal])+
        $name:ident {$(
            $(#[doc = $field_doc:literal])+
            [$($prost:tt)+] $field:ident $(= $json:literal)?: $kind:ty $(as $words:ident)?,
        )*}
    )+) => {$(
        $(#[doc = $doc])+
        #[derive(Clone, PartialEq, prost::Message)]
        pub struct $name {$(
            $(#[doc = $field_doc])+
            #[prost($($prost)+)]
            pub $field: $kind,
        )*}

        impl crate::etcd::json::GatewayJson for $name {
            fn read(json: &serde_json::Value, _: crate::etcd::json::EnumWords) -> Result<Self, String> {
                let _fields = crate::etcd::json::object(json)?;
                Ok(Self {$(
                    $field: crate::etcd::json::read_field(
                        _fields,
                        [$($json,)? stringify!($field)][0],
                        [$($words::WORDS,)? &[]][0],
                    )?,
                )*})
            }

            fn write(&self, _: crate::etcd::json::EnumWords) -> serde_json::Value {
                let fields: [Option<(String, serde_json::Value)>; _] = [$(
                    crate::etcd::json::write_field(
                        &self.$field,
                        [$($json,)? stringify!($field)][0],
                        [$($words::WORDS,)? &[]][0],
                    ),
                )*];
                fields.into_iter().flatten().collect::<serde_json::Map<_, _>>().into()
            }
        }
    )+};
}

/// Defines enums whose numbers count from 0, with the word of each variant in JSON.
macro_rules! enums {
    ($($(#[doc = $doc:literal])+ $name:ident { $($variant:ident = $word:literal),+ $(,)? })+) => {$(
        $(#[doc = $doc])+
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum $name {$(
            #[doc = concat!("`", $word, "`")]
            $variant,
        )+}

        impl $name {
            const WORDS: crate::etcd::json::EnumWords = &[$($word),+];

            /// The variant with this number.
            pub fn of(number: i32) -> Option<Self> {
                [$(Self::$variant),+].into_iter().find(|variant| *variant as i32 == number)
            }
        }
    )+};
}

mod cluster;
mod kv;
mod lease;
mod queue;
mod watch;

pub use cluster::*;
pub use kv::*;
pub use lease::*;
pub use queue::*;
pub use watch::*;

messages! {
    /// The beginning of every answer.
    ResponseHeader {
        /// The cluster.
        [uint64, tag = 1] cluster_id: u64,
        /// The node that answers.
        [uint64, tag = 2] member_id: u64,
        /// The cluster's revision after the call.
        [int64, tag = 3] revision: i64,
        /// The leader's term.
        [uint64, tag = 4] raft_term: u64,
    }

    /// Each answer that is only a header: to a revoke, an unlock, a proclaim, a resign and a question for alarms.
    HeaderResponse {
        /// The header.
        [message, optional, tag = 1] header: Option<ResponseHeader>,
    }

    /// Each message of which no field is read.
    EmptyMessage {}

    /// A key: `mvccpb.KeyValue`.
    Kv {
        /// Its name.
        [bytes = "vec", tag = 1] key: Vec<u8>,
        /// The revision of its creation: its fencing token.
        [int64, tag = 2] create_revision: i64,
        /// The revision of its last put.
        [int64, tag = 3] mod_revision: i64,
        /// The number of its puts.
        [int64, tag = 4] version: i64,
        /// Its value.
        [bytes = "vec", tag = 5] value: Vec<u8>,
        /// Its session, or 0.
        [int64, tag = 6] lease: i64,
    }
}
