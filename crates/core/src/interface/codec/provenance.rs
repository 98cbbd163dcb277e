//! Encodes and decodes an entry's provenance: the wall time, the origin (caller and address) of each command, and the
//! tickets.
//!
//! Commands of one connection follow each other, so a command with the origin of the one before it costs one byte; a
//! new origin costs 8 bytes for IPv4. Every value has exactly one encoding.

use super::bytes::{ByteReader, ByteWriter, DecodeError};
use crate::records::entry::{Provenance, Ticket};
use alloc::vec::Vec;
use core::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use kunci_types::{ClientAddress, Origin, WallTime};

const UNKNOWN: u8 = 0;
const AS_BEFORE: u8 = 1;
const KNOWN: u8 = 2;

const NO_ADDRESS: u8 = 0;
const IPV4: u8 = 4;
const IPV6: u8 = 6;

pub(super) fn write(writer: &mut ByteWriter, provenance: &Provenance) {
    writer.option(provenance.wall(), |writer, wall| writer.u64(wall.as_ms()));
    let origins = provenance.origins();
    writer.u8(u8::from(!origins.is_empty()));
    let mut before = &Origin::UNKNOWN;
    for origin in origins {
        if origin.is_unknown() {
            writer.u8(UNKNOWN);
        } else if origin == before {
            writer.u8(AS_BEFORE);
        } else {
            writer.u8(KNOWN);
            writer.origin(origin);
        }
        before = origin;
    }
}

pub(super) fn read(reader: &mut ByteReader<'_>, commands: usize) -> Result<Provenance, DecodeError> {
    let meaningless = |what, found: u8| DecodeError::Meaningless { what, found: found.into() };
    let wall = reader.option("wall time", |reader| Ok(WallTime::from_ms(reader.u64("wall time")?)))?;
    let mut origins: Vec<Origin> = Vec::new();
    match reader.u8("origins")? {
        0 if wall.is_some() => return Ok(Provenance::new(wall, origins)),
        1 => {}
        found => return Err(meaningless("whether origins are known", found)),
    }
    // Each command takes at least one byte, so a damaged count reserves no more than there are bytes.
    origins.reserve(commands.min(reader.bytes.len()));
    for _ in 0..commands {
        let before = origins.last().unwrap_or(&Origin::UNKNOWN);
        let origin = match reader.u8("origin")? {
            UNKNOWN => Origin::UNKNOWN,
            AS_BEFORE if !before.is_unknown() => before.clone(),
            KNOWN => {
                let origin = reader.origin()?;
                if origin.is_unknown() || origin == *before {
                    return Err(meaningless("an origin in a longer form than it needs", KNOWN));
                }
                origin
            }
            found => return Err(meaningless("origin", found)),
        };
        origins.push(origin);
    }
    if origins.iter().all(Origin::is_unknown) {
        return Err(meaningless("origins of which none is known", 1));
    }
    Ok(Provenance::new(wall, origins))
}

pub(super) fn write_tickets(writer: &mut ByteWriter, tickets: &[(usize, Ticket)]) {
    writer.list(tickets, |writer, (at, ticket)| {
        writer.count(*at);
        writer.u64(ticket.issuer);
        writer.u64(ticket.number);
    });
}

pub(super) fn read_tickets(reader: &mut ByteReader<'_>) -> Result<Vec<(usize, Ticket)>, DecodeError> {
    let tickets = reader.list("tickets", |reader| {
        let at = reader.u32("the command of a ticket")? as usize;
        Ok((at, Ticket { issuer: reader.u64("issuer of a ticket")?, number: reader.u64("ticket")? }))
    })?;
    if tickets.is_empty() || !tickets.is_sorted_by(|(one, _), (next, _)| one < next) {
        return Err(DecodeError::Meaningless {
            what: "an ordered list of tickets",
            found: tickets.len() as u64,
        });
    }
    Ok(tickets)
}

impl ByteWriter {
    pub(crate) fn origin(&mut self, origin: &Origin) {
        self.option(origin.caller.as_ref(), |writer, caller| writer.text(caller.as_str()));
        self.address(origin.address);
    }

    pub(crate) fn address(&mut self, address: Option<ClientAddress>) {
        let Some(address) = address else { return self.u8(NO_ADDRESS) };
        match address.ip() {
            IpAddr::V4(ip) => {
                self.u8(IPV4);
                self.bytes.extend_from_slice(&ip.octets());
            }
            IpAddr::V6(ip) => {
                self.u8(IPV6);
                self.bytes.extend_from_slice(&ip.octets());
            }
        }
        self.bytes.extend_from_slice(&address.port().to_be_bytes());
    }
}

impl ByteReader<'_> {
    pub(crate) fn origin(&mut self) -> Result<Origin, DecodeError> {
        Ok(Origin { caller: self.option("caller", Self::caller_name)?, address: self.address()? })
    }

    pub(crate) fn address(&mut self) -> Result<Option<ClientAddress>, DecodeError> {
        let ip = match self.u8("address")? {
            NO_ADDRESS => return Ok(None),
            IPV4 => IpAddr::V4(Ipv4Addr::from(self.array::<4>("address")?)),
            IPV6 => IpAddr::V6(Ipv6Addr::from(self.array::<16>("address")?)),
            found => return Err(DecodeError::Meaningless { what: "address", found: found.into() }),
        };
        let address = ClientAddress::new(ip, u16::from_be_bytes(self.array("port")?));
        if address.ip() != ip {
            return Err(DecodeError::Meaningless {
                what: "an IPv4 address as an IPv6 one",
                found: IPV6.into(),
            });
        }
        Ok(Some(address))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::records::command::Command;
    use crate::records::entry::Entry;
    use alloc::vec;
    use kunci_types::ClusterTime;

    fn entry(wall: Option<WallTime>, places: &[usize]) -> Entry {
        let tickets = places.iter().map(|at| (*at, Ticket { issuer: 7, number: 100 + *at as u64 })).collect();
        let provenance = Provenance::new(wall, Vec::new()).with_tickets(tickets);
        Entry { provenance, ..Entry::new(ClusterTime::START, vec![Command::TakeOver; 3]) }
    }

    #[test]
    fn tickets_come_in_front_of_the_bytes_that_an_entry_has_without_them() {
        for wall in [None, Some(WallTime::from_ms(5))] {
            let (with, without) = (entry(wall, &[0, 2]), entry(wall, &[]));
            assert!(with.encode().ends_with(&without.encode()));
            assert_eq!(Entry::decode(&with.encode()), Ok(with));
        }
    }

    #[test]
    fn tickets_without_a_command_of_their_own_are_refused() {
        for places in [&[3][..], &[1, 1], &[2, 1]] {
            assert!(Entry::decode(&entry(None, places).encode()).is_err(), "{places:?}");
        }
    }
}
