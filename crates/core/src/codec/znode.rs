//! The bytes of a snapshot's znodes, and of their sessions.

use super::bytes::{ByteReader, ByteWriter, DecodeError};
use super::key_record::{read_session, write_session};
use super::session::{read_hash, write_hash};
use crate::session_record::{SessionKind, SessionRecord, TreeSession};
use crate::znode::{Znode, ZnodeData, ZnodeStat};

pub(crate) fn write_znode(writer: &mut ByteWriter, znode: &Znode) {
    writer.resource(&znode.name);
    write_data(writer, &znode.data);
    write_stat(writer, &znode.stat);
    writer.u32(znode.sequence);
    writer.u8(znode.is_container.into());
    writer.option(znode.ends_at, ByteWriter::time);
    writer.address(znode.address);
}

pub(crate) fn read_znode(reader: &mut ByteReader<'_>) -> Result<Znode, DecodeError> {
    Ok(Znode {
        name: reader.resource()?,
        data: read_data(reader)?,
        stat: read_stat(reader)?,
        sequence: reader.u32("sequence number")?,
        is_container: reader.one_of("kind of znode", &[false, true])?,
        ends_at: reader.option("end of a container", ByteReader::time)?,
        address: reader.address()?,
    })
}

pub(super) fn write_data(writer: &mut ByteWriter, data: &ZnodeData) {
    writer.option(data.as_ref(), ByteWriter::value);
}

pub(super) fn read_data(reader: &mut ByteReader<'_>) -> Result<ZnodeData, DecodeError> {
    reader.option("data", ByteReader::value)
}

pub(super) fn write_stat(writer: &mut ByteWriter, stat: &ZnodeStat) {
    writer.u64(stat.created.get());
    writer.u64(stat.changed.get());
    writer.u64(stat.children_changed.get());
    writer.u64(stat.created_wall_ms);
    writer.u64(stat.changed_wall_ms);
    writer.u32(stat.version);
    writer.u32(stat.children_version);
    writer.option(stat.session, ByteWriter::session);
    writer.u32(stat.data_bytes);
    writer.u32(stat.child_count);
}

pub(super) fn read_stat(reader: &mut ByteReader<'_>) -> Result<ZnodeStat, DecodeError> {
    Ok(ZnodeStat {
        created: reader.revision()?,
        changed: reader.revision()?,
        children_changed: reader.revision()?,
        created_wall_ms: reader.u64("wall time")?,
        changed_wall_ms: reader.u64("wall time")?,
        version: reader.u32("version")?,
        children_version: reader.u32("version")?,
        session: reader.option("session", ByteReader::session)?,
        data_bytes: reader.u32("length of data")?,
        child_count: reader.u32("number of children")?,
    })
}

/// Writes the bytes of an etcd session, and then the rest.
pub(crate) fn write_tree_session(writer: &mut ByteWriter, session: &SessionRecord) {
    write_session(writer, session);
    let Some(own) = session.of_tree() else { return };
    write_hash(writer, own.password);
    writer.u64(own.connection);
    writer.u64(own.timeout.as_ms());
    writer.time(own.proven_at);
}

pub(crate) fn read_tree_session(reader: &mut ByteReader<'_>) -> Result<SessionRecord, DecodeError> {
    let session = read_session(reader)?;
    let own = TreeSession {
        password: read_hash(reader)?,
        connection: reader.u64("connection number")?,
        timeout: reader.ttl()?,
        proven_at: reader.time()?,
    };
    Ok(SessionRecord { kind: SessionKind::Tree(own), ..session })
}
