//! The sizes and offsets in which the three file formats differ.

/// The format of a file. MS-PST describes the first two, and libpff's format description the third.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// Outlook 97 to 2002.
    Ansi,
    Unicode,
    /// The OST files of Outlook 2013 and later, which have larger pages and compressed blocks.
    Unicode4k,
}

pub(crate) struct Layout {
    /// The size of a block id and of a file offset.
    pub id_size: usize,
    /// The position in the header of the references to the roots of the two B-trees.
    pub roots: usize,
    /// The position in the header of the encryption method.
    pub encryption: usize,
    pub page_size: usize,
    /// The position in a page of the number of entries.
    pub page_counts: usize,
    /// The size of that number.
    pub count_size: usize,
    /// The size of the trailer of a page or block.
    pub trailer_size: usize,
    /// The positions in a trailer of the checksum and of the id.
    pub trailer_checksum: usize,
    pub trailer_id: usize,
    pub block_alignment: usize,
    /// The number of bits of a heap id below its block index.
    pub heap_block_shift: u32,
}

/// The position in a block trailer of the size after decompression, in [`Format::Unicode4k`].
pub(crate) const TRAILER_INFLATED_SIZE: usize = 18;

const ANSI: Layout = Layout {
    id_size: 4,
    roots: 184,
    encryption: 461,
    page_counts: 496,
    trailer_size: 12,
    trailer_checksum: 8,
    trailer_id: 4,
    ..UNICODE
};
const UNICODE: Layout = Layout {
    id_size: 8,
    roots: 216,
    encryption: 513,
    page_size: 512,
    page_counts: 488,
    count_size: 1,
    trailer_size: 16,
    trailer_checksum: 4,
    trailer_id: 8,
    block_alignment: 64,
    heap_block_shift: 16,
};
const UNICODE_4K: Layout = Layout {
    page_size: 4096,
    page_counts: 4056,
    count_size: 2,
    trailer_size: 24,
    block_alignment: 512,
    heap_block_shift: 19,
    ..UNICODE
};

/// The version that an Outlook with support for Windows Information Protection writes.
pub(crate) const WIP_VERSION: u16 = 37;
/// The encryption method of a file that is actually protected.
pub(crate) const WIP_ENCRYPTION: u8 = 0x10;

impl Format {
    pub const ALL: [Self; 3] = [Self::Ansi, Self::Unicode, Self::Unicode4k];

    pub(crate) fn from_version(version: u16) -> Option<Self> {
        match version {
            14 | 15 => Some(Self::Ansi),
            21 | 23 | WIP_VERSION => Some(Self::Unicode),
            36 => Some(Self::Unicode4k),
            _ => None,
        }
    }

    pub(crate) fn layout(self) -> &'static Layout {
        match self {
            Self::Ansi => &ANSI,
            Self::Unicode => &UNICODE,
            Self::Unicode4k => &UNICODE_4K,
        }
    }
}

/// Returns the CRC of MS-PST §5.3, which is CRC-32 without the inversions.
pub(crate) fn checksum(data: &[u8]) -> u32 {
    let mut hasher = crc32fast::Hasher::new_with_initial(u32::MAX);
    hasher.update(data);
    !hasher.finalize()
}
