//! Writes responses and notifications.

use super::fault::KeeperCode;
use super::jute::{put_buffer, put_frame, put_path};
use super::request::{CallPurpose, op};
use bytes::BufMut as _;
use kunci_core::key::tree::{AclEntry, CallResult, ZnodeAcl, ZnodeRead, ZnodeStat};
use kunci_types::{ResourceName, Revision, SessionId};
use std::cmp::Ordering;

/// The state that every notification has.
const SYNC_CONNECTED: i32 = 3;

/// What a notification says.
#[derive(Clone, Copy)]
pub(super) enum Notification {
    Created = 1,
    Deleted = 2,
    DataChanged = 3,
    ChildrenChanged = 4,
}

pub(super) fn put_notification(output: &mut Vec<u8>, notification: Notification, name: &str) {
    put_frame(output, |output| {
        put_header(output, -1, u64::MAX, KeeperCode::Ok);
        output.put_i32(notification as i32);
        output.put_i32(SYNC_CONNECTED);
        put_path(output, name);
    });
}

/// A response without a body.
pub(super) fn put_code(output: &mut Vec<u8>, (xid, zxid): (i32, Revision), code: KeeperCode) {
    put_frame(output, |output| {
        put_header(output, xid, zxid.get(), code);
        if code == KeeperCode::AuthFailed {
            // Java's client reads a SASL token whatever the code is, and gives up only if that is null.
            output.put_i32(-1);
        }
    });
}

/// The response to a call. `code` is that of its fault, if it has failed.
pub(super) fn put_result(
    output: &mut Vec<u8>,
    (xid, zxid): (i32, Revision),
    purpose: &CallPurpose,
    result: &CallResult,
    code: KeeperCode,
) {
    put_frame(output, |output| {
        put_header(
            output,
            xid,
            zxid.get(),
            if let CallPurpose::Multi(_) = purpose { KeeperCode::Ok } else { code },
        );
        match (purpose, result) {
            (CallPurpose::Single(op::ADD_WATCH, _), _) => output.put_i32(KeeperCode::Ok as i32),
            (CallPurpose::Multi(operations), _) => put_multi(output, operations, result, code),
            (CallPurpose::Single(operation, _), CallResult::Read(stat, read)) => {
                put_read(output, *operation, stat, read);
            }
            (CallPurpose::Single(operation, _), CallResult::Written(written)) => {
                written.iter().for_each(|znode| put_written(output, *operation, znode));
            }
            (CallPurpose::Sync(name), _) => put_path(output, name.as_str()),
            (CallPurpose::Single(..), CallResult::Failed(..)) | (CallPurpose::Rewatch(..), _) => {}
        }
    });
}

fn put_header(output: &mut Vec<u8>, xid: i32, zxid: u64, code: KeeperCode) {
    output.put_i32(xid);
    output.put_u64(zxid);
    output.put_i32(code as i32);
}

fn put_read(output: &mut Vec<u8>, operation: i32, stat: &ZnodeStat, read: &ZnodeRead) {
    match read {
        ZnodeRead::Nothing if operation == op::GET_ACL => put_acl(output, &ZnodeAcl::OPEN),
        ZnodeRead::Acl(acl) => put_acl(output, acl),
        ZnodeRead::Nothing => {}
        ZnodeRead::Data(None) => output.put_i32(-1),
        ZnodeRead::Data(Some(value)) => put_buffer(output, value.as_bytes()),
        ZnodeRead::Children(names) => {
            output.put_u32(stat.child_count);
            names.split_terminator('/').for_each(|name| put_buffer(output, name.as_bytes()));
        }
    }
    if operation != op::GET_CHILDREN {
        put_stat(output, stat);
    }
}

fn put_acl(output: &mut Vec<u8>, acl: &ZnodeAcl) {
    let open = [AclEntry { permissions: AclEntry::ALL, identity: AclEntry::ANYONE.to_owned() }];
    let entries = if acl.is_open() { &open } else { acl.entries() };
    output.put_u32(entries.len() as u32);
    for entry in entries {
        let (scheme, id) = entry.identity.split_once(':').unwrap_or_default();
        output.put_u32(entry.permissions.into());
        put_buffer(output, scheme.as_bytes());
        put_buffer(output, id.as_bytes());
    }
}

fn put_written(output: &mut Vec<u8>, operation: i32, (name, stat): &(ResourceName, ZnodeStat)) {
    if matches!(operation, op::CREATE | op::CREATE2 | op::CREATE_CONTAINER) {
        put_path(output, name.as_str());
    }
    if matches!(operation, op::CREATE2 | op::CREATE_CONTAINER | op::SET_DATA) {
        put_stat(output, stat);
    }
}

fn put_multi(output: &mut Vec<u8>, operations: &[i32], result: &CallResult, code: KeeperCode) {
    let put_part = |output: &mut Vec<u8>, operation: i32, is_end: bool, code: i32| {
        output.put_i32(operation);
        output.put_u8(is_end.into());
        output.put_i32(code);
    };
    if let CallResult::Written(written) = result {
        for (operation, znode) in operations.iter().zip(written) {
            put_part(
                output,
                if *operation == op::CREATE_CONTAINER { op::CREATE2 } else { *operation },
                false,
                0,
            );
            put_written(output, *operation, znode);
        }
    } else if let CallResult::Failed(failed, _) = result {
        for index in 0..operations.len() {
            let code = match index.cmp(failed) {
                Ordering::Less => KeeperCode::Ok,
                Ordering::Equal => code,
                Ordering::Greater => KeeperCode::RuntimeInconsistency,
            };
            put_part(output, op::ERROR, false, code as i32);
            output.put_i32(code as i32);
        }
    }
    put_part(output, op::ERROR, true, -1);
}

fn put_stat(output: &mut Vec<u8>, stat: &ZnodeStat) {
    output.put_u64(stat.created.get());
    output.put_u64(stat.changed.get());
    output.put_u64(stat.created_wall_ms);
    output.put_u64(stat.changed_wall_ms);
    output.put_u32(stat.version);
    output.put_u32(stat.children_version);
    // The version of the ACL.
    output.put_u32(0);
    output.put_u64(stat.session.map_or(0, SessionId::get));
    output.put_u32(stat.data_bytes);
    output.put_u32(stat.child_count);
    output.put_u64(stat.children_changed.get());
}
