//! Property contexts and table contexts (MS-PST §2.3), which store properties in a node's heap.

use crate::{
    PstError, Result,
    cursor::Cursor,
    ndb::{Node, NodeReader, Subnodes},
    properties::{RawProperty, fixed_size},
};

pub(crate) const HEAP_SIGNATURE: u8 = 0xec;
pub(crate) const PROPERTY_CONTEXT: u8 = 0xbc;
pub(crate) const TABLE_CONTEXT: u8 = 0x7c;
pub(crate) const TREE_SIGNATURE: u8 = 0xb5;
/// The number of bits that hold the type of a node id. They are zero in a heap id.
pub(crate) const TYPE_BITS: u32 = 5;

const DAMAGED: PstError = PstError::Damaged("the list of properties");

/// The data of a node, with the subnodes that hold its larger values.
pub(crate) struct Heap {
    blocks: Vec<Vec<u8>>,
    block_shift: u32,
    /// The heap id of the context's header.
    root: u32,
    pub subnodes: Subnodes,
}

struct Column {
    kind: u16,
    id: u16,
    offset: usize,
    size: usize,
    /// The position in the bitmap of the cells that exist.
    bit: usize,
}

struct Table {
    columns: Vec<Column>,
    bitmap_offset: usize,
    row_size: usize,
    /// The heap id or subnode id of the rows.
    rows: u32,
}

impl Table {
    fn parse(header: &[u8]) -> Option<Self> {
        let count = Cursor::at(header, 1).u8()?;
        let mut columns = Cursor::at(header, 22);
        let column = |_| {
            Some(Column {
                kind: columns.u16()?,
                id: columns.u16()?,
                offset: columns.u16()?.into(),
                size: columns.u8()?.into(),
                bit: columns.u8()?.into(),
            })
        };
        Some(Self {
            columns: (0..count).map(column).collect::<Option<_>>()?,
            bitmap_offset: Cursor::at(header, 6).u16()?.into(),
            row_size: Cursor::at(header, 8).u16().filter(|size| *size > 0)?.into(),
            rows: Cursor::at(header, 14).u32()?,
        })
    }

    fn cell<'r>(&self, row: &'r [u8], column: &Column) -> Option<&'r [u8]> {
        let exists =
            row.get(self.bitmap_offset + column.bit / 8)? & (0x80 >> (column.bit % 8)) != 0;
        Cursor::at(row, column.offset).take(column.size).filter(|_| exists)
    }
}

fn is_heap_id(id: u32) -> bool {
    id.trailing_zeros() >= TYPE_BITS
}

impl Heap {
    /// Opens a node that holds this kind of context.
    pub(crate) fn open(reader: &mut NodeReader<'_>, node: Node, kind: u8) -> Result<Self> {
        let blocks = reader.blocks(node)?;
        let root = blocks
            .first()
            .and_then(|first| Cursor(first.get(2..)?.strip_prefix(&[HEAP_SIGNATURE, kind])?).u32());
        Ok(Self {
            root: root.ok_or(DAMAGED)?,
            blocks,
            block_shift: reader.layout().heap_block_shift,
            subnodes: reader.subnodes(node)?,
        })
    }

    fn allocation(&self, id: u32) -> Option<&[u8]> {
        if id == 0 {
            return Some(&[]);
        }
        let block = self.blocks.get((id >> self.block_shift) as usize)?;
        let index = ((id & ((1 << self.block_shift) - 1)) >> TYPE_BITS) as usize;
        let mut map = Cursor::at(block, Cursor(block).u16()?.into());
        map.u16().filter(|count| (1..=usize::from(*count)).contains(&index))?;
        map.take(2 * index)?;
        block.get(usize::from(map.u16()?)..usize::from(map.u16()?))
    }

    fn copy(&self, reader: &mut NodeReader<'_>, id: u32) -> Result<Vec<u8>> {
        let bytes = self.allocation(id).ok_or(DAMAGED)?;
        reader.charge(bytes.len())?;
        Ok(bytes.to_vec())
    }

    fn subnode(&self, id: u32) -> Result<Node> {
        self.subnodes.get(&id).copied().ok_or(DAMAGED)
    }

    /// Returns the value of a record or cell, which holds either the value or a reference to it.
    fn value(
        &self,
        reader: &mut NodeReader<'_>,
        kind: u16,
        cell: &[u8],
    ) -> Result<Option<Vec<u8>>> {
        reader.charge(0)?;
        if let Some(inline) = fixed_size(kind).and_then(|size| cell.get(..size)) {
            return Ok(Some(inline.to_vec()));
        }
        let value = match Cursor(cell).u32() {
            Some(id) if is_heap_id(id) => self.copy(reader, id),
            Some(id) => self.subnode(id).and_then(|node| reader.data(node)),
            None => Err(DAMAGED),
        };
        reader.salvage(value)
    }

    /// Returns the records of a property context, each with a 2-byte key and 6 bytes of data.
    fn records(&self, reader: &mut NodeReader<'_>) -> Result<Vec<u8>> {
        let header = self.allocation(self.root).and_then(|header| {
            let mut header = Cursor(header.strip_prefix(&[TREE_SIGNATURE, 2, 6])?);
            header.u8().zip(header.u32())
        });
        let (levels, root) = header.ok_or(DAMAGED)?;
        let mut records = self.copy(reader, root)?;
        for _ in 0..levels {
            for [_, _, id @ ..] in std::mem::take(&mut records).as_chunks::<6>().0 {
                records.extend(self.copy(reader, u32::from_le_bytes(*id))?);
            }
        }
        Ok(records)
    }

    /// Returns those properties of a property context that are wanted and can be read.
    pub(crate) fn properties(
        &self,
        reader: &mut NodeReader<'_>,
        is_wanted: impl Fn(u16) -> bool,
    ) -> Result<Vec<RawProperty>> {
        let mut properties = Vec::new();
        for record in self.records(reader)?.as_chunks::<8>().0 {
            let id = u16::from_le_bytes([record[0], record[1]]);
            let kind = u16::from_le_bytes([record[2], record[3]]);
            if is_wanted(id)
                && let Some(bytes) = self.value(reader, kind, &record[4..])?
            {
                properties.push(RawProperty { id, kind, bytes });
            }
        }
        Ok(properties)
    }

    /// Returns the rows of a table context.
    pub(crate) fn rows(&self, reader: &mut NodeReader<'_>) -> Result<Vec<Vec<RawProperty>>> {
        let table = self.allocation(self.root).and_then(Table::parse).ok_or(DAMAGED)?;
        let blocks = match is_heap_id(table.rows) {
            true => vec![self.copy(reader, table.rows)?],
            false => reader.blocks(self.subnode(table.rows)?)?,
        };
        let mut rows = Vec::new();
        // A row never spans two blocks.
        for row in blocks.iter().flat_map(|block| block.chunks_exact(table.row_size)) {
            reader.charge(table.columns.len())?;
            let mut cells = Vec::new();
            for column in &table.columns {
                if let Some(cell) = table.cell(row, column)
                    && let Some(bytes) = self.value(reader, column.kind, cell)?
                {
                    cells.push(RawProperty { id: column.id, kind: column.kind, bytes });
                }
            }
            rows.push(cells);
        }
        Ok(rows)
    }
}
