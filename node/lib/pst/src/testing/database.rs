//! Writes the blocks, the B-trees and the header of a test file.

use std::io::Read;

use flate2::{Compression, bufread::ZlibEncoder};

use crate::ndb::{
    BLOCK_PAGE, Encryption, Format, INTERNAL_BLOCK, Layout, MAGIC, NODE_PAGE, Node,
    TRAILER_INFLATED_SIZE, checksum,
};

/// The amount of data in a full block of a Unicode file.
pub(super) const BLOCK_SIZE: usize = 8176;
/// The number of entries in an internal block. It is low, so that small inputs need several levels.
const FAN_OUT: usize = 64;
const HEADER_SPACE: usize = 1024;

/// The key and the bytes of an entry of a B-tree.
type Entry = (u64, Vec<u8>);

pub(super) struct DatabaseWriter {
    pub format: Format,
    pub layout: &'static Layout,
    encryption: Encryption,
    bytes: Vec<u8>,
    last_id: u64,
    blocks: Vec<Entry>,
    nodes: Vec<Entry>,
}

fn put(bytes: &mut [u8], offset: usize, value: &[u8]) {
    bytes[offset..offset + value.len()].copy_from_slice(value);
}

fn deflate(data: &[u8]) -> Option<Vec<u8>> {
    let mut deflated = Vec::new();
    ZlibEncoder::new(data, Compression::fast()).read_to_end(&mut deflated).ok()?;
    (deflated.len() < data.len()).then_some(deflated)
}

impl DatabaseWriter {
    pub(super) fn new(format: Format, encryption: Encryption) -> Self {
        Self {
            format,
            layout: format.layout(),
            encryption,
            bytes: vec![0; HEADER_SPACE],
            last_id: 0,
            blocks: Vec::new(),
            nodes: Vec::new(),
        }
    }

    fn ids(&self, ids: &[u64]) -> Vec<u8> {
        ids.iter().flat_map(|id| id.to_le_bytes().into_iter().take(self.layout.id_size)).collect()
    }

    fn next_id(&mut self) -> u64 {
        self.last_id += 4;
        self.last_id
    }

    /// Appends a block or page with its trailer, and returns its offset.
    fn append(&mut self, id: u64, data: &[u8], mut trailer: Vec<u8>, alignment: usize) -> u64 {
        let offset = self.bytes.len().next_multiple_of(alignment);
        put(&mut trailer, self.layout.trailer_checksum, &checksum(data).to_le_bytes());
        put(&mut trailer, self.layout.trailer_id, &self.ids(&[id]));
        self.bytes.resize(offset, 0);
        self.bytes.extend_from_slice(data);
        let end = (self.bytes.len() + trailer.len()).next_multiple_of(alignment);
        self.bytes.resize(end - trailer.len(), 0);
        self.bytes.extend(trailer);
        offset as u64
    }

    fn block(&mut self, mut data: Vec<u8>, is_internal: bool) -> u64 {
        let id = self.next_id() | if is_internal { INTERNAL_BLOCK } else { 0 };
        let inflated_size = (data.len() as u16).to_le_bytes();
        let mut trailer = vec![0; self.layout.trailer_size];
        if !is_internal {
            self.encryption.encrypt(&mut data, id);
        }
        if self.format == Format::Unicode4k {
            put(&mut trailer, TRAILER_INFLATED_SIZE, &inflated_size);
            data = deflate(&data).unwrap_or(data);
        }
        let size = (data.len() as u16).to_le_bytes();
        put(&mut trailer, 0, &size);
        let offset = self.append(id, &data, trailer, self.layout.block_alignment);
        self.blocks
            .push((id, [self.ids(&[id, offset]), size.into(), inflated_size.into()].concat()));
        id
    }

    /// Writes the blocks of a node's data, and returns the id of their root.
    pub(super) fn data(&mut self, blocks: Vec<Vec<u8>>) -> u64 {
        let write = |block: Vec<u8>| (block.len(), self.block(block, false));
        let mut children: Vec<(usize, u64)> = blocks.into_iter().map(write).collect();
        for (level, fan_out) in [(1, FAN_OUT), (2, usize::MAX)] {
            if children.len() < 2 {
                break;
            }
            let write = |group: &[(usize, u64)]| {
                let (sizes, ids): (Vec<usize>, Vec<u64>) = group.iter().copied().unzip();
                let total: usize = sizes.iter().sum();
                let mut block = vec![1, level];
                block.extend((ids.len() as u16).to_le_bytes());
                block.extend((total as u32).to_le_bytes());
                block.extend(self.ids(&ids));
                (total, self.block(block, true))
            };
            children = children.chunks(fan_out).map(write).collect();
        }
        children.first().map_or(0, |(_, id)| *id)
    }

    fn subnode_block(&mut self, level: u8, entries: &[Vec<u8>]) -> u64 {
        let mut block = vec![2, level];
        block.extend((entries.len() as u16).to_le_bytes());
        block.resize(self.layout.id_size, 0);
        block.extend(entries.concat());
        self.block(block, true)
    }

    fn node_entry(&self, node: Node) -> Vec<u8> {
        self.ids(&[node.id.into(), node.data, node.subnodes])
    }

    /// Writes a list of subnodes, and returns the id of its root.
    pub(super) fn subnodes(&mut self, mut nodes: Vec<Node>) -> u64 {
        nodes.sort_by_key(|node| node.id);
        let mut leaves = Vec::new();
        for group in nodes.chunks(FAN_OUT) {
            let entries: Vec<_> = group.iter().map(|node| self.node_entry(*node)).collect();
            leaves.push([group[0].id.into(), self.subnode_block(0, &entries)]);
        }
        match leaves.as_slice() {
            [] => 0,
            [[_, only]] => *only,
            _ => self.subnode_block(1, &Vec::from_iter(leaves.iter().map(|leaf| self.ids(leaf)))),
        }
    }

    pub(super) fn add_node(&mut self, node: Node, parent: u32) {
        let entry = [self.node_entry(node), self.ids(&[parent.into()])].concat();
        self.nodes.push((node.id.into(), entry));
    }

    /// Writes a page, and returns the entry that refers to it.
    fn page(&mut self, entries: &[Entry], entry_size: usize, kind: u8, level: u8) -> Entry {
        let layout = self.layout;
        let mut page = vec![0; layout.page_size - layout.trailer_size];
        for (index, (_, entry)) in entries.iter().enumerate() {
            put(&mut page, index * entry_size, entry);
        }
        let count = |count: usize| count.to_le_bytes()[..layout.count_size].to_vec();
        let capacity = layout.page_counts / entry_size;
        let counts = [count(entries.len()), count(capacity), vec![entry_size as u8, level]];
        put(&mut page, layout.page_counts, &counts.concat());
        let mut trailer = vec![kind; 2];
        trailer.resize(layout.trailer_size, 0);
        let id = self.next_id();
        let offset = self.append(id, &page, trailer, layout.page_size);
        (entries[0].0, self.ids(&[entries[0].0, id, offset]))
    }

    /// Writes a B-tree, and returns the reference to its root.
    fn tree(&mut self, mut entries: Vec<Entry>, kind: u8) -> Vec<u8> {
        entries.sort();
        let mut level = 0;
        while level == 0 || entries.len() > 1 {
            let size = entries[0].1.len().next_multiple_of(self.layout.id_size);
            let pages = entries.chunks(self.layout.page_counts / size);
            entries = pages.map(|page| self.page(page, size, kind, level)).collect();
            level += 1;
        }
        entries[0].1[self.layout.id_size..].to_vec()
    }

    pub(super) fn finish(mut self) -> Vec<u8> {
        let blocks = std::mem::take(&mut self.blocks);
        let nodes = std::mem::take(&mut self.nodes);
        let block_root = self.tree(blocks, BLOCK_PAGE);
        let node_root = self.tree(nodes, NODE_PAGE);
        let kind_and_version: &[u8] = match self.format {
            Format::Ansi => b"SM\x0e",
            Format::Unicode => b"SM\x17",
            Format::Unicode4k => b"SO\x24",
        };
        let size = self.ids(&[self.bytes.len() as u64]);
        put(&mut self.bytes, 0, MAGIC);
        put(&mut self.bytes, 8, kind_and_version);
        put(&mut self.bytes, self.layout.roots - 4 * self.layout.id_size, &size);
        put(&mut self.bytes, self.layout.roots, &[node_root, block_root].concat());
        self.bytes[self.layout.encryption] = self.encryption as u8;
        self.bytes
    }
}
