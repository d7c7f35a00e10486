//! Finds the Netlogon port with the endpoint mapper's `ept_map` call (C706 appendix O,
//! MS-RPCE §2.2.1.2).

use crate::{
    association::{Interface, NDR, NETLOGON},
    ndr::{NdrReader, NdrWriter},
};

/// The opnum of `ept_map`.
pub(crate) const EPT_MAP: u16 = 3;
/// The maximum number of protocol towers that are requested. A tower describes one endpoint as a
/// stack of protocol layers, which are called floors.
const MAX_TOWERS: u32 = 4;
/// The maximum number of floors that are parsed in one tower.
const MAX_FLOORS: u16 = 8;

/// The protocol identifiers of tower floors (C706 appendix I).
const UUID: u8 = 0x0d;
const CONNECTION_ORIENTED: u8 = 0x0b;
const TCP: u8 = 0x07;
const IP: u8 = 0x09;

/// Builds an `ept_map` request for Netlogon over TCP.
pub(crate) fn map_request() -> Vec<u8> {
    let tower = tower(0);
    let mut writer = NdrWriter::default();
    writer.u32(0); // The object UUID is null.
    writer.pointer();
    writer.u32(tower.len() as u32);
    writer.u32(tower.len() as u32);
    writer.raw(&tower);
    writer.align(4);
    writer.raw(&[0; 20]); // A null context handle starts a new lookup.
    writer.u32(MAX_TOWERS);
    writer.finish()
}

/// Encodes a protocol tower for Netlogon on this port.
pub(crate) fn tower(port: u16) -> Vec<u8> {
    let service = |Interface { uuid, version, .. }: &Interface| {
        let [low, high, ..] = version.to_le_bytes();
        ([&[UUID][..], &uuid[..], &[low, high]].concat(), vec![0, 0])
    };
    let floors = [
        service(&NETLOGON),
        service(&NDR),
        (vec![CONNECTION_ORIENTED], vec![0, 0]),
        (vec![TCP], port.to_be_bytes().to_vec()),
        (vec![IP], vec![0; 4]),
    ];
    let mut out = (floors.len() as u16).to_le_bytes().to_vec();
    for part in floors.into_iter().flat_map(|(left, right)| [left, right]) {
        out.extend((part.len() as u16).to_le_bytes());
        out.extend(part);
    }
    out
}

/// Returns the first TCP port in an `ept_map` response.
pub(crate) fn parse_port(response: &[u8]) -> Option<u16> {
    let mut reader = NdrReader::new(response);
    reader.take(20)?;
    let count = reader.u32()?.min(MAX_TOWERS);
    let (_max_count, _offset, _count) = (reader.u32()?, reader.u32()?, reader.u32()?);
    for _ in 0..count {
        reader.pointer()?;
    }
    for _ in 0..count {
        let (_max_count, length) = (reader.u32()?, reader.u32()?);
        let tower = reader.take(length.try_into().ok()?)?;
        if let Some(port) = tcp_port(tower) {
            return Some(port);
        }
    }
    None
}

fn tcp_port(tower: &[u8]) -> Option<u16> {
    // The fields of a tower are not aligned.
    let mut reader = NdrReader::new(tower);
    let floors = reader.array().map(u16::from_le_bytes)?;
    let mut part = || {
        let length = reader.array().map(u16::from_le_bytes)?;
        reader.take(length.into())
    };
    for _ in 0..floors.min(MAX_FLOORS) {
        let (left, right) = (part()?, part()?);
        if left == [TCP] {
            let port = u16::from_be_bytes(right.try_into().ok()?);
            return (port != 0).then_some(port);
        }
    }
    None
}
