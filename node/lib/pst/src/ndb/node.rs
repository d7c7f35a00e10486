//! Reads the data and the subnodes of a node, within the limit for one item.

use std::collections::BTreeMap;

use super::{DAMAGED_BLOCK, Database, INTERNAL_BLOCK, Layout};
use crate::{MAX_ITEM_SIZE, PstError, Result, cursor::Cursor};

/// The amount that is charged for a block or value in addition to its size, so that empty ones
/// cannot cost unlimited time or memory.
const OVERHEAD: usize = 64;
const DATA_TREE: u8 = 1;
const SUBNODE_TREE: u8 = 2;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Node {
    pub id: u32,
    /// The id of the block with the data, or 0.
    pub data: u64,
    /// The id of the block that lists the subnodes, or 0.
    pub subnodes: u64,
}

pub(crate) type Subnodes = BTreeMap<u32, Node>;

impl Node {
    pub(crate) const FOLDER: u32 = 2;
    /// An item that the user sees. The hidden settings of a folder have another type.
    pub(crate) const MESSAGE: u32 = 4;
    pub(crate) const ATTACHMENT: u32 = 5;

    pub(super) fn read(cursor: &mut Cursor<'_>, layout: &Layout) -> Option<Self> {
        Some(Self {
            id: cursor.number(layout.id_size)? as u32,
            data: cursor.number(layout.id_size)?,
            subnodes: cursor.number(layout.id_size)?,
        })
    }

    pub(crate) fn kind(self) -> u32 {
        self.id & 0x1f
    }
}

/// Reads the nodes that make up one item or folder.
pub(crate) struct NodeReader<'a> {
    database: &'a Database,
    remaining: usize,
    /// Whether anything was skipped or had a wrong checksum.
    pub is_damaged: bool,
}

impl<'a> NodeReader<'a> {
    pub(crate) fn new(database: &'a Database) -> Self {
        Self { database, remaining: MAX_ITEM_SIZE, is_damaged: false }
    }

    pub(crate) fn layout(&self) -> &'static Layout {
        self.database.layout()
    }

    /// Counts data towards the limits of the item and of the file.
    pub(crate) fn charge(&mut self, bytes: usize) -> Result<()> {
        let bytes = bytes.saturating_add(OVERHEAD);
        self.remaining = self.remaining.checked_sub(bytes).ok_or(PstError::ItemTooLarge)?;
        self.database.charge(bytes)
    }

    /// Returns `None` for a part that is damaged, so that the rest of the item can be read.
    pub(crate) fn salvage<T>(&mut self, result: Result<T>) -> Result<Option<T>> {
        if let Err(PstError::Damaged(_)) = result {
            self.is_damaged = true;
            return Ok(None);
        }
        result.map(Some)
    }

    fn block(&mut self, id: u64) -> Result<Vec<u8>> {
        self.charge(0)?;
        let (at, size) = self.database.locate(id)?;
        self.charge(size)?;
        let block = self.database.block(at, size)?;
        self.charge(block.data.len().saturating_sub(size))?;
        self.is_damaged |= !block.is_intact;
        Ok(block.data)
    }

    /// Returns the blocks that hold a node's data.
    pub(crate) fn blocks(&mut self, node: Node) -> Result<Vec<Vec<u8>>> {
        let mut blocks = Vec::new();
        self.visit_data(node.data, 2, &mut |block| blocks.push(block))?;
        Ok(blocks)
    }

    pub(crate) fn data(&mut self, node: Node) -> Result<Vec<u8>> {
        let mut data = Vec::new();
        self.visit_data(node.data, 2, &mut |block| data.extend_from_slice(&block))?;
        Ok(data)
    }

    fn visit_data(&mut self, id: u64, levels: u8, visit: &mut dyn FnMut(Vec<u8>)) -> Result<()> {
        if id == 0 {
            return Ok(());
        }
        let block = self.block(id)?;
        if id & INTERNAL_BLOCK == 0 {
            visit(block);
            return Ok(());
        }
        let (_, count) =
            tree_header(&block, DATA_TREE).filter(|_| levels > 0).ok_or(DAMAGED_BLOCK)?;
        let mut entries = Cursor::at(&block, 8);
        for _ in 0..count {
            let child = entries.number(self.layout().id_size).ok_or(DAMAGED_BLOCK)?;
            self.visit_data(child, levels - 1, visit)?;
        }
        Ok(())
    }

    /// Returns those subnodes that can be found.
    pub(crate) fn subnodes(&mut self, node: Node) -> Result<Subnodes> {
        let mut subnodes = Subnodes::new();
        if node.subnodes != 0 {
            let result = self.add_subnodes(node.subnodes, true, &mut subnodes);
            self.salvage(result)?;
        }
        Ok(subnodes)
    }

    fn add_subnodes(&mut self, id: u64, is_root: bool, subnodes: &mut Subnodes) -> Result<()> {
        let layout = self.layout();
        let block = self.block(id)?;
        let (level, count) = tree_header(&block, SUBNODE_TREE).ok_or(DAMAGED_BLOCK)?;
        let mut entries = Cursor::at(&block, layout.id_size);
        for _ in 0..count {
            if level == 0 {
                let node = Node::read(&mut entries, layout).ok_or(DAMAGED_BLOCK)?;
                subnodes.insert(node.id, node);
            } else {
                entries.take(layout.id_size);
                let child = entries.number(layout.id_size).filter(|_| is_root);
                self.add_subnodes(child.ok_or(DAMAGED_BLOCK)?, false, subnodes)?;
            }
        }
        Ok(())
    }
}

/// Returns the level and the number of entries of an internal block of this kind.
fn tree_header(block: &[u8], kind: u8) -> Option<(u8, u16)> {
    let mut header = Cursor(block.strip_prefix(&[kind])?);
    header.u8().zip(header.u16())
}
