//! Writes the property contexts and table contexts of a test file.

use std::collections::BTreeSet;

use super::database::{BLOCK_SIZE, DatabaseWriter};
use crate::{
    ltp::{HEAP_SIGNATURE, PROPERTY_CONTEXT, TABLE_CONTEXT, TREE_SIGNATURE, TYPE_BITS},
    ndb::Node,
    properties::{RawProperty, fixed_size},
};

/// The size above which a value is stored in a subnode.
const MAX_ALLOCATION: usize = 3580;
/// The amount of data after which a new block of the heap begins.
const BLOCK_FILL: usize = 3000;
const HEADER_SIZE: usize = 12;
/// The node type of a value.
const VALUE_NODE: u32 = 0x1f;

struct HeapWriter<'a> {
    database: &'a mut DatabaseWriter,
    /// The allocations in each block.
    blocks: Vec<Vec<Vec<u8>>>,
    subnodes: Vec<Node>,
}

impl HeapWriter<'_> {
    fn allocate(&mut self, bytes: Vec<u8>) -> u32 {
        let is_full = |block: &Vec<Vec<u8>>| {
            block.iter().map(|one| one.len() + 2).sum::<usize>() > BLOCK_FILL
        };
        if self.blocks.last().is_none_or(is_full) {
            self.blocks.push(Vec::new());
        }
        let last = self.blocks.len() - 1;
        self.blocks[last].push(bytes);
        (last << self.database.layout.heap_block_shift | self.blocks[last].len() << TYPE_BITS)
            as u32
    }

    /// Stores bytes in the heap, or else in a subnode whose blocks have this size.
    fn store(&mut self, bytes: &[u8], block_size: usize) -> u32 {
        if bytes.len() <= MAX_ALLOCATION {
            return self.allocate(bytes.to_vec());
        }
        let id = (self.subnodes.len() as u32 + 1) << TYPE_BITS | VALUE_NODE;
        let data = self.database.data(bytes.chunks(block_size).map(Vec::from).collect());
        self.subnodes.push(Node { id, data, subnodes: 0 });
        id
    }

    /// Returns a cell of this size with the value or a reference to it.
    fn cell(&mut self, property: &RawProperty, size: usize) -> Vec<u8> {
        let mut cell = match fixed_size(property.kind) {
            Some(own) if own <= size => property.bytes.clone(),
            _ => self.store(&property.bytes, BLOCK_SIZE).to_le_bytes().into(),
        };
        cell.resize(size, 0);
        cell
    }

    /// Adds a B-tree of one leaf, and returns the id of its header.
    fn tree(&mut self, key_size: u8, value_size: u8, records: Vec<u8>) -> u32 {
        let records = self.allocate(records).to_le_bytes();
        self.allocate([[TREE_SIGNATURE, key_size, value_size, 0], records].concat())
    }

    fn finish(self, id: u32, kind: u8, root: u32) -> Node {
        let serialise = |allocations: Vec<Vec<u8>>| {
            let mut block = [[0, 0, HEAP_SIGNATURE, kind], root.to_le_bytes(), [0; 4]].concat();
            let mut map = vec![allocations.len(), 0, HEADER_SIZE];
            for allocation in allocations {
                block.extend(allocation);
                map.push(block.len());
            }
            let map_offset = (block.len() as u16).to_le_bytes();
            block[..2].copy_from_slice(&map_offset);
            block.extend(map.into_iter().flat_map(|number| (number as u16).to_le_bytes()));
            block
        };
        let data = self.database.data(self.blocks.into_iter().map(serialise).collect());
        Node { id, data, subnodes: self.database.subnodes(self.subnodes) }
    }
}

pub(super) fn write_properties(
    database: &mut DatabaseWriter,
    id: u32,
    mut properties: Vec<RawProperty>,
    subnodes: Vec<Node>,
) -> Node {
    let mut heap = HeapWriter { database, blocks: Vec::new(), subnodes };
    let mut records = Vec::new();
    properties.sort_by_key(|property| property.id);
    for property in &properties {
        records.extend([property.id, property.kind].into_iter().flat_map(u16::to_le_bytes));
        records.extend(heap.cell(property, 4));
    }
    let root = heap.tree(2, 6, records);
    heap.finish(id, PROPERTY_CONTEXT, root)
}

/// Writes a table in which each cell has four bytes.
pub(super) fn write_table(
    database: &mut DatabaseWriter,
    id: u32,
    rows: &[Vec<RawProperty>],
) -> Node {
    let mut heap = HeapWriter { database, blocks: Vec::new(), subnodes: Vec::new() };
    let columns: BTreeSet<_> = rows.iter().flatten().map(|cell| (cell.id, cell.kind)).collect();
    let bitmap_offset = 4 * columns.len();
    let row_size = bitmap_offset + columns.len().div_ceil(8);
    let mut matrix = vec![0; rows.len() * row_size];
    for (row, bytes) in rows.iter().zip(matrix.chunks_mut(row_size)) {
        for cell in row {
            let index = columns.range(..(cell.id, cell.kind)).count();
            bytes[4 * index..][..4].copy_from_slice(&heap.cell(cell, 4));
            bytes[bitmap_offset + index / 8] |= 0x80 >> (index % 8);
        }
    }
    let row_index =
        (0..rows.len().min(400) as u32).flat_map(|row| [row, row]).flat_map(u32::to_le_bytes);
    let row_index = heap.tree(4, 4, row_index.collect());
    let matrix = heap.store(&matrix, BLOCK_SIZE / row_size * row_size);
    let mut header = vec![TABLE_CONTEXT, columns.len() as u8];
    let offsets = [bitmap_offset, bitmap_offset, bitmap_offset, row_size];
    header.extend(offsets.into_iter().flat_map(|offset| (offset as u16).to_le_bytes()));
    header.extend([row_index, matrix, 0].into_iter().flat_map(u32::to_le_bytes));
    for (index, (id, kind)) in (0_u8..).zip(columns) {
        header.extend([kind, id, 4 * u16::from(index)].into_iter().flat_map(u16::to_le_bytes));
        header.extend([4, index]);
    }
    let root = heap.allocate(header);
    heap.finish(id, TABLE_CONTEXT, root)
}
