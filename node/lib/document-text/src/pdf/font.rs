//! Reads the encoding and the glyph widths of a PDF font (ISO 32000-1 §9.6 and §9.7).

use std::collections::BTreeMap;

use lopdf::{Dictionary, Document, Encoding};

use super::{MAX_STREAM_BYTES, State, elements, number, numbers};

pub(super) struct Font<'a> {
    encoding: Encoding<'a>,
    /// The number of bytes per character code.
    code_length: usize,
    /// Maps the first code of each range to its last code and the width of its glyphs.
    widths: BTreeMap<u16, (u16, f64)>,
    /// The standard fonts may omit their widths. With a width of zero, every repositioning
    /// separates words, which is safer than an estimate.
    default_width: f64,
    /// The size of a width unit in em.
    unit: f64,
}

impl<'a> Font<'a> {
    /// Returns `None` if the character codes of the font cannot be mapped to Unicode.
    pub(super) fn load(document: &'a Document, dictionary: &'a Dictionary) -> Option<Self> {
        let encoding = dictionary.get_font_encoding_with_limit(document, MAX_STREAM_BYTES).ok()?;
        let matrix = numbers(document, dictionary.get(b"FontMatrix").ok());
        let unit = matrix.first().copied().unwrap_or(0.001);
        let mut font =
            Self { encoding, code_length: 1, widths: BTreeMap::new(), default_width: 0.0, unit };
        match elements(document, dictionary.get(b"DescendantFonts").ok()).first() {
            // `lopdf` falls back to this encoding if a composite font has no ToUnicode map.
            Some(_) if matches!(font.encoding, Encoding::OneByteEncoding(_)) => return None,
            Some(descendant) => font.read_cid_widths(document, descendant.as_dict().ok()?),
            None => {
                let first = dictionary.get_deref(b"FirstChar", document).ok().and_then(number);
                let widths = numbers(document, dictionary.get(b"Widths").ok());
                font.add_widths(first.unwrap_or(0.0) as u16, widths);
            }
        }
        Some(font)
    }

    /// Reads the `W` array, whose entries are either `first [width ...]` or `first last width`.
    fn read_cid_widths(&mut self, document: &Document, font: &Dictionary) {
        self.code_length = 2;
        self.default_width = font.get(b"DW").ok().and_then(number).unwrap_or(1000.0);
        let mut items = elements(document, font.get(b"W").ok()).into_iter();
        while let (Some(first), Some(second)) = (items.next().and_then(number), items.next()) {
            if let Some(last) = number(second) {
                let width = items.next().and_then(number).unwrap_or(self.default_width);
                self.widths.insert(first as u16, (last as u16, width));
            } else {
                self.add_widths(first as u16, numbers(document, Some(second)));
            }
        }
    }

    fn add_widths(&mut self, first: u16, widths: Vec<f64>) {
        self.widths
            .extend((first..=u16::MAX).zip(widths).map(|(code, width)| (code, (code, width))));
    }

    pub(super) fn decode(&self, codes: &[u8]) -> String {
        self.encoding.bytes_to_string(codes).unwrap_or_default()
    }

    /// Returns the distance by which a string advances the text position.
    pub(super) fn width(&self, codes: &[u8], state: &State<'_>) -> f64 {
        let each = codes.chunks(self.code_length).map(|bytes| {
            let code = bytes.iter().fold(0_u16, |code, byte| (code << 8) | u16::from(*byte));
            let range = self.widths.range(..=code).next_back().map(|(_, range)| *range);
            let known = range.filter(|(last, _)| code <= *last);
            let width = known.map_or(self.default_width, |(_, width)| width);
            let word_spacing = if bytes == b" " { state.word_spacing } else { 0.0 };
            width * self.unit * state.font_size + state.character_spacing + word_spacing
        });
        each.sum()
    }
}
