//! The messages of the service `Watch`.

use super::{EmptyMessage, Kv, ResponseHeader};

enums! {
    /// A kind of event that a watch leaves out.
    WatchFilter { NoPut = "NOPUT", NoDelete = "NODELETE" }
    /// What happened to a key.
    KvEventType { Put = "PUT", Delete = "DELETE" }
}

messages! {
    /// One message of a client on a stream of watches; exactly one field is set.
    WatchRequest {
        /// Begin a watch.
        [message, optional, tag = 1] create_request: Option<WatchCreateRequest>,
        /// End a watch.
        [message, optional, tag = 2] cancel_request: Option<WatchCancelRequest>,
        /// Ask up to which revision each watch has reported its events.
        [message, optional, tag = 3] progress_request: Option<EmptyMessage>,
    }

    /// Begin a watch.
    WatchCreateRequest {
        /// The key, or the first of the range.
        [bytes = "vec", tag = 1] key: Vec<u8>,
        /// The first key after the range; empty for one key.
        [bytes = "vec", tag = 2] range_end: Vec<u8>,
        /// The first revision to report; 0 for what happens from now on.
        [int64, tag = 3] start_revision: i64,
        /// Report the watch's current revision now and then, also without events.
        [bool, tag = 4] progress_notify: bool,
        /// The kinds of events to leave out.
        [int32, repeated, tag = 5] filters: Vec<i32> as WatchFilter,
        /// Report each key as it was, too.
        [bool, tag = 6] prev_kv: bool,
        /// The id of the watch; 0 lets the node choose.
        [int64, tag = 7] watch_id: i64,
    }

    /// End a watch.
    WatchCancelRequest {
        /// The watch.
        [int64, tag = 1] watch_id: i64,
    }

    /// One message of the node on a stream of watches.
    WatchResponse {
        /// The header.
        [message, optional, tag = 1] header: Option<ResponseHeader>,
        /// The watch; -1 when one was refused.
        [int64, tag = 2] watch_id: i64,
        /// Whether this answers the request to begin it.
        [bool, tag = 3] created: bool,
        /// Whether it has ended.
        [bool, tag = 4] canceled: bool,
        /// The oldest revision to start from, when it ended because events are no longer kept.
        [int64, tag = 5] compact_revision: i64,
        /// Why it was refused or has ended.
        [string, tag = 6] cancel_reason: String,
        /// What happened.
        [message, repeated, tag = 11] events: Vec<KvEvent>,
    }

    /// A change of a key: `mvccpb.Event`.
    KvEvent {
        /// What happened.
        [int32, tag = 1] kind = "type": i32 as KvEventType,
        /// The key after a put; after a delete its name and the revision.
        [message, optional, tag = 2] kv: Option<Kv>,
        /// The key as it was, if that was asked for.
        [message, optional, tag = 3] prev_kv: Option<Kv>,
    }
}
