//! The bytes of requests about the tree, and of their replies.

use super::bytes::{ByteReader, ByteWriter, DecodeError};
use super::session::{read_hash, write_hash};
use super::znode::{read_acl, read_data, read_stat, write_acl, write_data, write_stat};
use crate::records::key::tree::{
    CallOutcome, CallResult, ConnectionNumber, ReadOf, TreeAction, TreeCall, TreeCalls, TreeReply,
    TreeRequest, ZnodeAcl, ZnodeFault, ZnodeMode, ZnodeRead, ZnodeWrite,
};
use alloc::string::String;
use alloc::vec::Vec;

const FAULTS: [ZnodeFault; 9] = [
    ZnodeFault::NoNode,
    ZnodeFault::NodeExists,
    ZnodeFault::BadVersion,
    ZnodeFault::NotEmpty,
    ZnodeFault::NoChildrenForEphemerals,
    ZnodeFault::Reserved,
    ZnodeFault::SequenceUsedUp,
    ZnodeFault::TooManyChildren,
    ZnodeFault::NoAuth,
];

pub(super) fn write_request(writer: &mut ByteWriter, request: &TreeRequest) {
    writer.session(request.session);
    match &request.action {
        TreeAction::Begin { password, timeout } => {
            writer.tagged(0, timeout.as_ms());
            write_hash(writer, *password);
        }
        TreeAction::Resume { password, timeout } => {
            writer.tagged(1, timeout.as_ms());
            write_hash(writer, *password);
        }
        TreeAction::KeepAlive(number) => writer.tagged(2, number.0),
        TreeAction::Close(number) => writer.tagged(3, number.0),
        TreeAction::Run(number, run) => {
            if run.identities.is_empty() {
                writer.tagged(4, number.0);
            } else {
                writer.tagged(5, number.0);
                writer.list(&run.identities, |writer, identity| writer.text(identity));
            }
            writer.owner(&run.owner);
            writer.u64(run.wall_ms);
            writer.list(&run.calls, write_call);
        }
    }
}

pub(super) fn read_request(reader: &mut ByteReader<'_>) -> Result<TreeRequest, DecodeError> {
    const WHAT: &str = "request about znodes";
    let session = reader.session()?;
    let action = match reader.u8(WHAT)? {
        0 => TreeAction::Begin { timeout: reader.ttl()?, password: read_hash(reader)? },
        1 => TreeAction::Resume { timeout: reader.ttl()?, password: read_hash(reader)? },
        2 => TreeAction::KeepAlive(read_number(reader)?),
        3 => TreeAction::Close(read_number(reader)?),
        tag @ (4 | 5) => TreeAction::Run(
            read_number(reader)?,
            TreeCalls {
                identities: if tag == 4 { Vec::new() } else { read_identities(reader)? },
                owner: reader.owner()?,
                wall_ms: reader.u64("wall time")?,
                calls: reader.list("calls", read_call)?,
            },
        ),
        found => return Err(DecodeError::Meaningless { what: WHAT, found: found.into() }),
    };
    Ok(TreeRequest { session, action })
}

fn read_identities(reader: &mut ByteReader<'_>) -> Result<Vec<String>, DecodeError> {
    let identities = reader.list("identities", |reader| reader.text("identity").map(String::from))?;
    if identities.is_empty() {
        Err(DecodeError::Meaningless { what: "number of identities", found: 0 })
    } else {
        Ok(identities)
    }
}

fn read_number(reader: &mut ByteReader<'_>) -> Result<ConnectionNumber, DecodeError> {
    reader.u64("connection number").map(ConnectionNumber)
}

fn write_call(writer: &mut ByteWriter, call: &TreeCall) {
    match call {
        TreeCall::Read(name, of) => {
            writer.u8(0);
            writer.resource(name);
            writer.u8(*of as u8);
        }
        TreeCall::Write(writes) => {
            writer.u8(1);
            writer.list(writes, |writer, (name, write)| {
                writer.resource(name);
                write_operation(writer, write);
            });
        }
    }
}

fn read_call(reader: &mut ByteReader<'_>) -> Result<TreeCall, DecodeError> {
    Ok(match reader.u8("call")? {
        0 => TreeCall::Read(
            reader.resource()?,
            reader.one_of("read", &[ReadOf::Stat, ReadOf::Data, ReadOf::Children, ReadOf::Acl])?,
        ),
        1 => TreeCall::Write(
            reader.list("writes", |reader| Ok((reader.resource()?, read_operation(reader)?)))?,
        ),
        found => return Err(DecodeError::Meaningless { what: "call", found: found.into() }),
    })
}

fn write_operation(writer: &mut ByteWriter, write: &ZnodeWrite) {
    match write {
        ZnodeWrite::Create(data, mode, acl) => {
            if acl.is_open() {
                writer.u8(0);
            } else {
                writer.u8(4);
                write_acl(writer, acl);
            }
            write_data(writer, data);
            writer.u8(*mode as u8);
        }
        ZnodeWrite::SetData(data, version) => {
            writer.u8(1);
            write_data(writer, data);
            writer.option(*version, ByteWriter::u32);
        }
        ZnodeWrite::Delete(version) => {
            writer.u8(2);
            writer.option(*version, ByteWriter::u32);
        }
        ZnodeWrite::Check(version) => {
            writer.u8(3);
            writer.option(*version, ByteWriter::u32);
        }
    }
}

fn read_operation(reader: &mut ByteReader<'_>) -> Result<ZnodeWrite, DecodeError> {
    let version = |reader: &mut ByteReader<'_>| reader.option("version", |reader| reader.u32("version"));
    Ok(match reader.u8("write")? {
        tag @ (0 | 4) => {
            let acl = if tag == 0 { ZnodeAcl::OPEN } else { read_acl(reader)? };
            if tag != 0 && acl.is_open() {
                return Err(DecodeError::Meaningless { what: "entries of an ACL", found: 0 });
            }
            ZnodeWrite::Create(read_data(reader)?, reader.one_of("mode of a znode", &ZnodeMode::ALL)?, acl)
        }
        1 => ZnodeWrite::SetData(read_data(reader)?, version(reader)?),
        2 => ZnodeWrite::Delete(version(reader)?),
        3 => ZnodeWrite::Check(version(reader)?),
        found => return Err(DecodeError::Meaningless { what: "write", found: found.into() }),
    })
}

pub(super) fn write_reply(writer: &mut ByteWriter, reply: &TreeReply) {
    match reply {
        TreeReply::Extended { connection, timeout } => {
            writer.tagged(0, connection.0);
            writer.u64(timeout.as_ms());
        }
        TreeReply::Closed => writer.u8(1),
        TreeReply::Expired => writer.u8(2),
        TreeReply::Moved => writer.u8(3),
        TreeReply::Ran(outcomes) => {
            writer.u8(4);
            writer.list(outcomes, write_outcome);
        }
    }
}

pub(super) fn read_reply(reader: &mut ByteReader<'_>) -> Result<TreeReply, DecodeError> {
    const WHAT: &str = "reply about znodes";
    Ok(match reader.u8(WHAT)? {
        0 => TreeReply::Extended { connection: read_number(reader)?, timeout: reader.ttl()? },
        1 => TreeReply::Closed,
        2 => TreeReply::Expired,
        3 => TreeReply::Moved,
        4 => TreeReply::Ran(reader.list("outcomes", read_outcome)?),
        found => return Err(DecodeError::Meaningless { what: WHAT, found: found.into() }),
    })
}

fn write_outcome(writer: &mut ByteWriter, outcome: &CallOutcome) {
    writer.u64(outcome.revision.get());
    match &outcome.result {
        CallResult::Read(stat, ZnodeRead::Nothing) => {
            writer.u8(0);
            write_stat(writer, stat);
        }
        CallResult::Read(stat, ZnodeRead::Data(data)) => {
            writer.u8(1);
            write_stat(writer, stat);
            write_data(writer, data);
        }
        CallResult::Read(stat, ZnodeRead::Children(names)) => {
            writer.u8(2);
            write_stat(writer, stat);
            writer.text(names);
        }
        CallResult::Read(stat, ZnodeRead::Acl(acl)) => {
            writer.u8(5);
            write_stat(writer, stat);
            write_acl(writer, acl);
        }
        CallResult::Written(written) => {
            writer.u8(3);
            writer.list(written, |writer, (name, stat)| {
                writer.resource(name);
                write_stat(writer, stat);
            });
        }
        CallResult::Failed(index, fault) => {
            writer.u8(4);
            writer.count(*index);
            writer.u8(*fault as u8);
        }
    }
}

fn read_outcome(reader: &mut ByteReader<'_>) -> Result<CallOutcome, DecodeError> {
    let revision = reader.revision()?;
    let result = match reader.u8("result")? {
        0 => CallResult::Read(read_stat(reader)?, ZnodeRead::Nothing),
        1 => CallResult::Read(read_stat(reader)?, ZnodeRead::Data(read_data(reader)?)),
        2 => CallResult::Read(read_stat(reader)?, ZnodeRead::Children(reader.text("children")?.into())),
        3 => CallResult::Written(
            reader.list("results", |reader| Ok((reader.resource()?, read_stat(reader)?)))?,
        ),
        4 => CallResult::Failed(reader.count("index")?, reader.one_of("fault", &FAULTS)?),
        5 => CallResult::Read(read_stat(reader)?, ZnodeRead::Acl(read_acl(reader)?)),
        found => return Err(DecodeError::Meaningless { what: "result", found: found.into() }),
    };
    Ok(CallOutcome { revision, result })
}
