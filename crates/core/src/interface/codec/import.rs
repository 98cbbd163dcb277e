//! The bytes of the commands of imports, and of what a snapshot knows about them.

use super::bytes::{ByteReader, ByteWriter, DecodeError};
use super::key_request::{read_put, write_put};
use super::znode::{read_acl, read_data, read_stat, write_acl, write_data, write_stat};
use crate::records::import::{
    CopiedRecord, EarlierImports, ImportAction, ImportCommand, ImportNames, ImportSource, Imports,
};
use kunci_types::{SessionId, Ttl};

pub(super) fn write(writer: &mut ByteWriter, tag: u8, command: &ImportCommand) {
    writer.u8(tag);
    write_names(writer, &command.names);
    match &command.action {
        ImportAction::Begin(EarlierImports::Count) => writer.u8(0),
        ImportAction::Begin(EarlierImports::Ignored) => writer.u8(1),
        ImportAction::Copy(run, records) => {
            writer.tagged(2, run.get());
            writer.list(records, write_record);
        }
        ImportAction::Finish(run) => writer.tagged(3, run.get()),
        ImportAction::Abort => writer.u8(4),
    }
}

pub(super) fn read(reader: &mut ByteReader<'_>) -> Result<ImportCommand, DecodeError> {
    let names = read_names(reader)?;
    let action = match reader.u8("step of an import")? {
        0 => ImportAction::Begin(EarlierImports::Count),
        1 => ImportAction::Begin(EarlierImports::Ignored),
        2 => ImportAction::Copy(reader.revision()?, reader.list("copied records", read_record)?),
        3 => ImportAction::Finish(reader.revision()?),
        4 => ImportAction::Abort,
        found => return Err(DecodeError::Meaningless { what: "step of an import", found: found.into() }),
    };
    Ok(ImportCommand { names, action })
}

pub(crate) fn write_imports(writer: &mut ByteWriter, imports: &Imports) {
    writer.list(&imports.unfinished, |writer, (names, run)| {
        write_names(writer, names);
        writer.option(*run, |writer, run| writer.u64(run.get()));
    });
    writer.list(&imports.finished, |writer, (source, scope, revision)| {
        writer.u8(*source as u8);
        writer.scope(scope);
        writer.u64(revision.get());
    });
}

pub(crate) fn read_imports(reader: &mut ByteReader<'_>) -> Result<Imports, DecodeError> {
    Ok(Imports {
        unfinished: reader.list("imports", |reader| {
            Ok((read_names(reader)?, reader.option("run", ByteReader::revision)?))
        })?,
        finished: reader
            .list("imports", |reader| Ok((read_source(reader)?, reader.scope()?, reader.revision()?)))?,
    })
}

fn write_names(writer: &mut ByteWriter, names: &ImportNames) {
    writer.u8(names.source as u8);
    writer.list(&names.scopes, ByteWriter::scope);
    writer.list(&names.derived, ByteWriter::scope);
}

fn read_names(reader: &mut ByteReader<'_>) -> Result<ImportNames, DecodeError> {
    let (source, scopes) = (read_source(reader)?, reader.list("scopes", ByteReader::scope)?);
    if scopes.is_empty() {
        return Err(DecodeError::Meaningless { what: "number of an import's scopes", found: 0 });
    }
    Ok(ImportNames { source, scopes, derived: reader.list("scopes", ByteReader::scope)? })
}

fn read_source(reader: &mut ByteReader<'_>) -> Result<ImportSource, DecodeError> {
    reader.one_of("source of an import", &ImportSource::ALL)
}

fn write_record(writer: &mut ByteWriter, record: &CopiedRecord) {
    match record {
        CopiedRecord::Key(put) => {
            writer.u8(0);
            write_put(writer, put);
        }
        CopiedRecord::EtcdKey { name, value, token, changed, version, session } => {
            writer.u8(1);
            writer.resource(name);
            writer.value(value);
            [token.get(), changed.get(), *version].into_iter().for_each(|number| writer.u64(number));
            writer.option(*session, write_session);
        }
        CopiedRecord::Session(id, ttl) => {
            writer.u8(2);
            write_session(writer, (*id, *ttl));
        }
        CopiedRecord::Znode { name, data, acl, stat, sequence } => {
            writer.u8(3);
            writer.resource(name);
            write_data(writer, data);
            write_acl(writer, acl);
            write_stat(writer, stat);
            writer.u32(*sequence);
        }
    }
}

fn write_session(writer: &mut ByteWriter, (id, ttl): (SessionId, Ttl)) {
    writer.session(id);
    writer.u64(ttl.as_ms());
}

fn read_record(reader: &mut ByteReader<'_>) -> Result<CopiedRecord, DecodeError> {
    Ok(match reader.u8("copied record")? {
        0 => CopiedRecord::Key(read_put(reader)?),
        1 => CopiedRecord::EtcdKey {
            name: reader.resource()?,
            value: reader.value()?,
            token: reader.token()?,
            changed: reader.revision()?,
            version: reader.u64("version")?,
            session: reader.option("session", |reader| Ok((reader.session()?, reader.ttl()?)))?,
        },
        2 => CopiedRecord::Session(reader.session()?, reader.ttl()?),
        3 => CopiedRecord::Znode {
            name: reader.resource()?,
            data: read_data(reader)?,
            acl: read_acl(reader)?,
            stat: read_stat(reader)?,
            sequence: reader.u32("sequence number")?,
        },
        found => return Err(DecodeError::Meaningless { what: "copied record", found: found.into() }),
    })
}
