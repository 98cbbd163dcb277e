//! The bytes of requests about keys: in the log, and on the way from a node to its leader.

use super::bytes::{ByteReader, ByteWriter, DecodeError};
use crate::records::key::{
    Compare, Compared, KeyLife, KeyOperation, KeyOrder, KeyRange, KeyRequest, KeySelection, Put, Relation,
    Transaction,
};
use alloc::vec::Vec;

const RELATIONS: [Relation; 4] = [Relation::Equal, Relation::NotEqual, Relation::Less, Relation::Greater];
const ORDERS: [KeyOrder; 4] =
    [KeyOrder::Name, KeyOrder::NameDescending, KeyOrder::OldestFirst, KeyOrder::NewestFirst];

impl KeyRequest {
    /// Its bytes, for another node.
    pub fn encode(&self) -> Vec<u8> {
        let mut writer = ByteWriter::with_capacity(256);
        write(&mut writer, self);
        writer.bytes
    }

    /// Reads the bytes that [`KeyRequest::encode`] made.
    ///
    /// # Errors
    /// When they are damaged.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let mut reader = ByteReader { bytes };
        let request = read(&mut reader)?;
        reader.end("a request about keys").map(|()| request)
    }
}

pub(super) fn write(writer: &mut ByteWriter, request: &KeyRequest) {
    match request {
        KeyRequest::Transact(transaction) => {
            writer.u8(0);
            writer.owner(&transaction.owner);
            writer.list(&transaction.compares, write_compare);
            writer.list(&transaction.then, write_operation);
            writer.list(&transaction.otherwise, write_operation);
        }
        KeyRequest::BeginSession { id, ttl } => {
            writer.tagged(1, id.get());
            writer.u64(ttl.as_ms());
        }
        KeyRequest::KeepAlive(id) => writer.tagged(2, id.get()),
        KeyRequest::EndSession(id) => writer.tagged(3, id.get()),
        KeyRequest::ReadSession(id) => writer.tagged(4, id.get()),
        KeyRequest::ListSessions => writer.u8(5),
        KeyRequest::TimeOfDay { wall_us } => writer.tagged(7, *wall_us),
        KeyRequest::Tree(request) => {
            writer.u8(6);
            super::tree::write_request(writer, request);
        }
    }
}

pub(super) fn read(reader: &mut ByteReader<'_>) -> Result<KeyRequest, DecodeError> {
    Ok(match reader.u8("request about keys")? {
        0 => KeyRequest::Transact(Transaction {
            owner: reader.owner()?,
            compares: reader.list("compares", read_compare)?,
            then: reader.list("operations", read_operation)?,
            otherwise: reader.list("operations", read_operation)?,
        }),
        1 => KeyRequest::BeginSession { id: reader.session()?, ttl: reader.ttl()? },
        2 => KeyRequest::KeepAlive(reader.session()?),
        3 => KeyRequest::EndSession(reader.session()?),
        4 => KeyRequest::ReadSession(reader.session()?),
        5 => KeyRequest::ListSessions,
        6 => KeyRequest::Tree(super::tree::read_request(reader)?),
        7 => KeyRequest::TimeOfDay { wall_us: reader.u64("time of day")? },
        found => return Err(DecodeError::Meaningless { what: "request about keys", found: found.into() }),
    })
}

fn write_compare(writer: &mut ByteWriter, compare: &Compare) {
    writer.resource(&compare.name);
    writer.u8(compare.relation as u8);
    match &compare.with {
        Compared::Created(number) => writer.tagged(0, *number),
        Compared::Changed(number) => writer.tagged(1, *number),
        Compared::Version(number) => writer.tagged(2, *number),
        Compared::Session(id) => {
            writer.u8(3);
            writer.option(*id, ByteWriter::session);
        }
        Compared::Value(value) => {
            writer.u8(4);
            writer.value(value);
        }
    }
}

fn read_compare(reader: &mut ByteReader<'_>) -> Result<Compare, DecodeError> {
    let (name, relation) = (reader.resource()?, reader.one_of("relation", &RELATIONS)?);
    let with = match reader.u8("compare")? {
        0 => Compared::Created(reader.u64("compare")?),
        1 => Compared::Changed(reader.u64("compare")?),
        2 => Compared::Version(reader.u64("compare")?),
        3 => Compared::Session(reader.option("session", ByteReader::session)?),
        4 => Compared::Value(reader.value()?),
        found => return Err(DecodeError::Meaningless { what: "compare", found: found.into() }),
    };
    Ok(Compare { name, relation, with })
}

fn write_operation(writer: &mut ByteWriter, operation: &KeyOperation) {
    match operation {
        KeyOperation::Range(range) => {
            writer.u8(0);
            write_selection(writer, &range.keys);
            writer.u64(*range.created.start());
            writer.u64(*range.created.end());
            writer.u8(range.order as u8);
            writer.option(range.limit, ByteWriter::u64);
        }
        KeyOperation::Put(put) => {
            writer.u8(1);
            write_put(writer, put);
        }
        KeyOperation::Delete(keys) => {
            writer.u8(2);
            write_selection(writer, keys);
        }
    }
}

fn read_operation(reader: &mut ByteReader<'_>) -> Result<KeyOperation, DecodeError> {
    Ok(match reader.u8("operation")? {
        0 => KeyOperation::Range(KeyRange {
            keys: read_selection(reader)?,
            created: reader.u64("range")?..=reader.u64("range")?,
            order: reader.one_of("order", &ORDERS)?,
            limit: reader.option("limit", |reader| reader.u64("limit"))?,
        }),
        1 => KeyOperation::Put(read_put(reader)?),
        2 => KeyOperation::Delete(read_selection(reader)?),
        found => return Err(DecodeError::Meaningless { what: "operation", found: found.into() }),
    })
}

pub(super) fn write_put(writer: &mut ByteWriter, put: &Put) {
    writer.resource(&put.name);
    writer.value(&put.value);
    match put.life {
        KeyLife::For(ttl) => writer.tagged(0, ttl.as_ms()),
        KeyLife::Session(id) => writer.tagged(1, id.get()),
        KeyLife::Kept => writer.u8(2),
        KeyLife::Longest => writer.u8(3),
        KeyLife::Endless => writer.u8(4),
    }
}

pub(super) fn read_put(reader: &mut ByteReader<'_>) -> Result<Put, DecodeError> {
    Ok(Put { name: reader.resource()?, value: reader.value()?, life: read_life(reader)? })
}

fn read_life(reader: &mut ByteReader<'_>) -> Result<KeyLife, DecodeError> {
    Ok(match reader.u8("life of a key")? {
        0 => KeyLife::For(reader.ttl()?),
        1 => KeyLife::Session(reader.session()?),
        2 => KeyLife::Kept,
        3 => KeyLife::Longest,
        4 => KeyLife::Endless,
        found => return Err(DecodeError::Meaningless { what: "life of a key", found: found.into() }),
    })
}

fn write_selection(writer: &mut ByteWriter, keys: &KeySelection) {
    let (kind, text) = match keys {
        KeySelection::One(name) => (0, name.as_str()),
        KeySelection::OfEtcd(prefix) => (1, &**prefix),
        KeySelection::WithoutSession(prefix) => (2, &**prefix),
    };
    writer.u8(kind);
    writer.text(text);
}

fn read_selection(reader: &mut ByteReader<'_>) -> Result<KeySelection, DecodeError> {
    Ok(match reader.u8("selection of keys")? {
        0 => KeySelection::One(reader.resource()?),
        1 => KeySelection::OfEtcd(reader.text("prefix")?.into()),
        2 => KeySelection::WithoutSession(reader.text("prefix")?.into()),
        found => return Err(DecodeError::Meaningless { what: "selection of keys", found: found.into() }),
    })
}
