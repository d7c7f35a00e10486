//! The node database (MS-PST §2.2): two B-trees, which list the nodes and locate their blocks.

mod encryption;
mod format;
mod node;

use std::{
    fs::File,
    io::{self, Read},
    os::unix::fs::FileExt,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use parking_lot::Mutex;
use posthouse_cache::Cache;

pub use self::{encryption::Encryption, format::Format};
pub(crate) use self::{
    format::{Layout, TRAILER_INFLATED_SIZE, checksum},
    node::{Node, NodeReader, Subnodes},
};
use crate::{PstError, Result, cursor::Cursor};

pub(crate) const MAGIC: &[u8] = b"!BDN";
const HEADER_SIZE: usize = 514;
pub(crate) const BLOCK_PAGE: u8 = 0x80;
pub(crate) const NODE_PAGE: u8 = 0x81;
/// The bit of a block id that marks a list of other blocks. Such a block is never encrypted.
pub(crate) const INTERNAL_BLOCK: u64 = 2;
/// The maximum number of levels of a B-tree.
const MAX_LEVELS: u8 = 16;
const MAX_CACHED_PAGES: usize = 1024;
const MAX_INFLATED_SIZE: u64 = 1 << 17;
/// Items can share blocks, so a small file can describe any amount of data. Reading stops at this
/// multiple of the file's size, which leaves room for compression and for several passes.
const MAX_READ_FACTOR: u64 = 500;

const DAMAGED_INDEX: PstError = PstError::Damaged("the index of the file");
const DAMAGED_BLOCK: PstError = PstError::Damaged("a block of the item");

/// Random access to the bytes of a file.
pub trait ReadAt: Send + Sync {
    fn size(&self) -> io::Result<u64>;

    /// Fills `buffer` with the bytes at `offset`.
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()>;
}

impl ReadAt for File {
    fn size(&self) -> io::Result<u64> {
        Ok(self.metadata()?.len())
    }

    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        self.read_exact_at(buffer, offset)
    }
}

impl ReadAt for Vec<u8> {
    fn size(&self) -> io::Result<u64> {
        Ok(self.len() as u64)
    }

    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        Cursor::at(self, usize::try_from(offset).unwrap_or(usize::MAX)).0.read_exact(buffer)
    }
}

/// The id and the file offset of a page or block.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Reference {
    id: u64,
    offset: u64,
}

impl Reference {
    fn read(cursor: &mut Cursor<'_>, layout: &Layout) -> Option<Self> {
        Some(Self { id: cursor.number(layout.id_size)?, offset: cursor.number(layout.id_size)? })
    }
}

struct Page {
    entries: Vec<u8>,
    entry_size: usize,
    /// The distance from the leaves.
    level: u8,
    is_intact: bool,
}

impl Page {
    fn parse(bytes: &[u8], id: u64, kind: u8, layout: &Layout) -> Option<Self> {
        let (data, trailer) = bytes.split_at_checked(layout.page_size - layout.trailer_size)?;
        let own_id = Cursor::at(trailer, layout.trailer_id).number(layout.id_size)?;
        let mut counts = Cursor::at(data, layout.page_counts);
        let count = counts.number(layout.count_size)? as usize;
        counts.take(layout.count_size)?;
        let entry_size = usize::from(counts.u8()?);
        if own_id != id || trailer.first() != Some(&kind) || entry_size < 3 * layout.id_size {
            return None;
        }
        Some(Self {
            entries: data.get(..count * entry_size)?.to_vec(),
            entry_size,
            level: counts.u8()?,
            is_intact: Cursor::at(trailer, layout.trailer_checksum).u32()? == checksum(data),
        })
    }

    fn entries(&self) -> impl DoubleEndedIterator<Item = Cursor<'_>> {
        self.entries.chunks_exact(self.entry_size).map(Cursor)
    }
}

struct Block {
    data: Vec<u8>,
    /// Whether the checksum is correct.
    is_intact: bool,
}

pub(crate) struct Database {
    source: Box<dyn ReadAt>,
    size: u64,
    format: Format,
    encryption: Encryption,
    node_root: Reference,
    block_root: Reference,
    /// Recently used pages of the block B-tree.
    cache: Mutex<Cache<Reference, Arc<Page>, MAX_CACHED_PAGES>>,
    /// The amount of data that has been read, in bytes.
    charged: AtomicU64,
}

impl Database {
    pub(crate) fn open(source: Box<dyn ReadAt>) -> Result<Self> {
        let size = source.size()?;
        let mut header = [0; HEADER_SIZE];
        if size >= HEADER_SIZE as u64 {
            source.read_at(&mut header, 0)?;
        }
        if !header.starts_with(MAGIC) {
            return Err(PstError::NotPst);
        }
        let version = u16::from_le_bytes([header[10], header[11]]);
        let format = Format::from_version(version).ok_or(PstError::UnknownVersion(version))?;
        let layout = format.layout();
        let method = header[layout.encryption];
        if method == format::WIP_ENCRYPTION {
            return Err(PstError::Protected);
        }
        let encryption = Encryption::ALL.into_iter().find(|known| *known as u8 == method);
        let mut roots = Cursor::at(&header, layout.roots);
        let mut database = Self {
            source,
            size,
            format,
            encryption: encryption.ok_or(PstError::UnknownEncryption(method))?,
            node_root: Reference::read(&mut roots, layout).ok_or(DAMAGED_INDEX)?,
            block_root: Reference::read(&mut roots, layout).ok_or(DAMAGED_INDEX)?,
            cache: Mutex::default(),
            charged: AtomicU64::new(0),
        };
        // This version does not state the page size, and both formats have the same header.
        if version == format::WIP_VERSION && database.page(database.node_root, NODE_PAGE).is_err() {
            database.format = Format::Unicode4k;
        }
        database.page(database.node_root, NODE_PAGE)?;
        database.page(database.block_root, BLOCK_PAGE)?;
        Ok(database)
    }

    fn layout(&self) -> &'static Layout {
        self.format.layout()
    }

    fn charge(&self, bytes: usize) -> Result<()> {
        let before = self.charged.fetch_add(bytes as u64, Ordering::Relaxed);
        (before / MAX_READ_FACTOR <= self.size).then_some(()).ok_or(PstError::TooMuchData)
    }

    fn read(&self, offset: u64, length: usize) -> Result<Vec<u8>> {
        if offset.saturating_add(length as u64) > self.size {
            return Err(PstError::Damaged("the end of the file"));
        }
        let mut bytes = vec![0; length];
        self.source.read_at(&mut bytes, offset)?;
        Ok(bytes)
    }

    fn page(&self, at: Reference, kind: u8) -> Result<Page> {
        let bytes = self.read(at.offset, self.layout().page_size)?;
        Page::parse(&bytes, at.id, kind, self.layout()).ok_or(DAMAGED_INDEX)
    }

    /// Calls `visit` with each node and the id of its parent. Returns whether the index is intact.
    pub(crate) fn visit_nodes(&self, mut visit: impl FnMut(Node, u32)) -> Result<bool> {
        let layout = self.layout();
        let mut pending = vec![(self.node_root, MAX_LEVELS)];
        let mut is_intact = true;
        // A tree has no more pages than fit into the file, unless it repeats some.
        for _ in 0..=self.size / layout.page_size as u64 {
            let Some((at, parent_level)) = pending.pop() else { return Ok(is_intact) };
            let page = match self.page(at, NODE_PAGE) {
                Ok(page) if page.level < parent_level => page,
                Ok(_) | Err(PstError::Damaged(_)) => {
                    is_intact = false;
                    continue;
                }
                Err(error) => return Err(error),
            };
            is_intact &= page.is_intact;
            for mut entry in page.entries() {
                if page.level > 0 {
                    entry.take(layout.id_size);
                    pending.extend(Reference::read(&mut entry, layout).map(|at| (at, page.level)));
                } else if let Some((node, parent)) = Node::read(&mut entry, layout).zip(entry.u32())
                {
                    visit(node, parent);
                }
            }
        }
        Ok(false)
    }

    fn block_page(&self, at: Reference) -> Result<Arc<Page>> {
        let mut cache = self.cache.lock();
        if let Some(page) = cache.get(&at) {
            return Ok(page.clone());
        }
        let page = Arc::new(self.page(at, BLOCK_PAGE)?);
        cache.insert(at, page.clone());
        Ok(page)
    }

    /// Returns the position and the stored size of a block.
    fn locate(&self, id: u64) -> Result<(Reference, usize)> {
        let layout = self.layout();
        // The lowest bit of a block id is reserved.
        let key = |entry: &Cursor<'_>| Cursor(entry.0).number(layout.id_size).map(|key| key & !1);
        let mut at = self.block_root;
        for _ in 0..MAX_LEVELS {
            let page = self.block_page(at)?;
            if page.level == 0 {
                let found = page.entries().find(|entry| key(entry) == Some(id & !1));
                let mut entry = found.ok_or(DAMAGED_INDEX)?;
                let place = Reference::read(&mut entry, layout).zip(entry.u16().map(usize::from));
                return place.ok_or(DAMAGED_INDEX);
            }
            let found = page.entries().rfind(|entry| key(entry) <= Some(id));
            let mut entry = found.ok_or(DAMAGED_INDEX)?;
            entry.take(layout.id_size);
            at = Reference::read(&mut entry, layout).ok_or(DAMAGED_INDEX)?;
        }
        Err(DAMAGED_INDEX)
    }

    /// Reads, decompresses and decrypts a block whose position is known.
    fn block(&self, at: Reference, size: usize) -> Result<Block> {
        let layout = self.layout();
        let padded = (size + layout.trailer_size).next_multiple_of(layout.block_alignment);
        let mut data = self.read(at.offset, padded)?;
        let trailer = data.split_off(padded - layout.trailer_size);
        data.truncate(size);
        let is_intact =
            Cursor::at(&trailer, layout.trailer_checksum).u32() == Some(checksum(&data));
        let own_id = Cursor::at(&trailer, layout.trailer_id).number(layout.id_size);
        // Whatever is here belongs to another item, or has been overwritten.
        if own_id.map(|id| id & !1) != Some(at.id & !1) {
            return Err(DAMAGED_BLOCK);
        }
        let inflated_size = Cursor::at(&trailer, TRAILER_INFLATED_SIZE).u16();
        if inflated_size.is_some_and(|inflated| inflated != 0 && usize::from(inflated) != size) {
            data = inflate(&data).ok_or(DAMAGED_BLOCK)?;
        }
        if at.id & INTERNAL_BLOCK == 0 {
            self.encryption.decrypt(&mut data, at.id);
        }
        Ok(Block { data, is_intact })
    }
}

fn inflate(data: &[u8]) -> Option<Vec<u8>> {
    let mut inflated = Vec::new();
    let mut decoder = flate2::bufread::ZlibDecoder::new(data).take(MAX_INFLATED_SIZE);
    decoder.read_to_end(&mut inflated).ok()?;
    (decoder.limit() > 0).then_some(inflated)
}
