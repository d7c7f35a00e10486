//! Extracts the text of an RTF message body (RTF 1.9.1), or the HTML that Outlook encapsulated in it (MS-OXRTFEX).

use std::collections::HashMap;

use encoding_rs::{Encoding, WINDOWS_1252};

/// Groups that are nested more deeply share the state of their parent, which bounds memory use.
const MAX_DEPTH: usize = 256;

/// A message body.
#[derive(Debug, PartialEq, Eq)]
pub struct Body {
    pub text: String,
    /// Whether `text` is HTML rather than plain text.
    pub is_html: bool,
}

enum Token<'a> {
    GroupStart,
    GroupEnd,
    /// A control word with its parameter, or a control symbol.
    Control(&'a [u8], Option<i32>),
    /// A byte of text in the code page of the current font.
    Byte(u8),
}

/// Removes the next token from `input`. Returns `None` at the end of the input.
fn next_token<'a>(input: &mut &'a [u8]) -> Option<Token<'a>> {
    loop {
        match *input.split_off_first()? {
            b'{' => return Some(Token::GroupStart),
            b'}' => return Some(Token::GroupEnd),
            b'\\' => return control(input),
            b'\r' | b'\n' | 0 => {}
            byte => return Some(Token::Byte(byte)),
        }
    }
}

/// Reads what follows a backslash.
fn control<'a>(input: &mut &'a [u8]) -> Option<Token<'a>> {
    let letters = input.iter().take_while(|byte| byte.is_ascii_alphabetic()).count();
    let name = input.split_off(..letters.max(1))?;
    if letters == 0 {
        return Some(match name {
            [byte @ (b'\\' | b'{' | b'}')] => Token::Byte(*byte),
            b"'" => {
                let digits = std::str::from_utf8(input.split_off(..2)?).unwrap_or_default();
                Token::Byte(u8::from_str_radix(digits, 16).unwrap_or(b'?'))
            }
            _ => Token::Control(name, None),
        });
    }
    let sign = usize::from(matches!(**input, [b'-', b'0'..=b'9', ..]));
    let digits = input.iter().skip(sign).take_while(|byte| byte.is_ascii_digit()).count();
    let number = std::str::from_utf8(input.split_off(..sign + digits)?).unwrap_or_default();
    let parameter: Option<i32> = number.parse().ok();
    *input = input.strip_prefix(b" ").unwrap_or(input);
    if name == b"bin" {
        *input = input.get(usize::try_from(parameter.unwrap_or(0)).unwrap_or(0)..)?;
    }
    Some(Token::Control(name, parameter))
}

/// The properties that a group inherits from its parent.
#[derive(Clone, Copy, Default)]
struct GroupState {
    /// The group is a destination that holds no body text.
    is_ignored: bool,
    /// The text is hidden (`\v`) or deleted.
    is_hidden: bool,
    /// The content is not part of the encapsulated HTML (`\htmlrtf`).
    is_rtf_only: bool,
    font: Option<i32>,
    /// The number of fallback characters that follow each `\u`.
    fallback_length: i32,
}

/// Collects decoded text. Bytes are buffered because one character can span several tokens.
struct Output {
    /// UTF-16, because `\u` writes each half of a surrogate pair separately.
    units: Vec<u16>,
    bytes: Vec<u8>,
    encoding: &'static Encoding,
}

impl Output {
    fn flush(&mut self) {
        self.units.extend(self.encoding.decode_without_bom_handling(&self.bytes).0.encode_utf16());
        self.bytes.clear();
    }

    fn push_byte(&mut self, byte: u8, encoding: &'static Encoding) {
        if encoding != self.encoding {
            self.flush();
            self.encoding = encoding;
        }
        self.bytes.push(byte);
    }

    fn push_unit(&mut self, unit: u16) {
        self.flush();
        self.units.push(unit);
    }
}

/// The state that determines how the next token of a document is interpreted.
struct RtfReader {
    output: Output,
    group: GroupState,
    /// The encoding of each font that declares a character set.
    fonts: HashMap<i32, &'static Encoding>,
    default_font: Option<i32>,
    default_encoding: &'static Encoding,
    is_html: bool,
    /// The number of fallback characters that remain to be skipped after a `\u`.
    fallback: i32,
}

impl RtfReader {
    fn is_visible(&self) -> bool {
        !(self.group.is_ignored || self.group.is_hidden || (self.is_html && self.group.is_rtf_only))
    }

    fn push_byte(&mut self, byte: u8) {
        if self.is_visible() {
            let font = self.group.font.or(self.default_font);
            let encoding = font.and_then(|font| self.fonts.get(&font));
            self.output.push_byte(byte, encoding.copied().unwrap_or(self.default_encoding));
        }
    }

    /// Applies a control word or control symbol. `rest` is the input that follows it.
    fn apply_control(&mut self, name: &[u8], parameter: Option<i32>, rest: &[u8]) {
        let is_visible = self.is_visible();
        match (name, parameter) {
            (b"fromhtml", Some(1)) => self.is_html = true,
            (b"ansicpg", Some(number)) => {
                self.default_encoding = code_page(number).unwrap_or(WINDOWS_1252);
            }
            (b"deff", _) => self.default_font = parameter,
            (b"f", _) => self.group.font = parameter,
            (b"fcharset", Some(charset)) => {
                self.fonts.extend(self.group.font.zip(font_encoding(charset)));
            }
            (b"plain", _) => (self.group.font, self.group.is_hidden) = (None, false),
            (b"v" | b"deleted", _) => self.group.is_hidden = parameter != Some(0),
            (b"htmlrtf", _) => self.group.is_rtf_only = parameter != Some(0),
            (b"uc", Some(length)) => self.group.fallback_length = length,
            (b"u", Some(number)) => {
                self.fallback = self.group.fallback_length;
                if is_visible {
                    // Code units above 32767 are written as negative numbers.
                    let [.., high, low] = number.to_be_bytes();
                    self.output.push_unit(u16::from_be_bytes([high, low]));
                }
            }
            // Encapsulated markup always uses the document's code page, whatever the current font is.
            (b"*", _) if self.is_html && rest.starts_with(br"\htmltag") => {
                (self.group.is_rtf_only, self.group.font) = (false, Some(-1));
            }
            (
                b"*" | b"fonttbl" | b"colortbl" | b"stylesheet" | b"info" | b"pict" | b"fldinst"
                | b"header" | b"footer" | b"nonesttables",
                _,
            ) => self.group.is_ignored = true,
            _ => {
                if let Some(unit) = special_character(name).filter(|_| is_visible) {
                    self.output.push_unit(unit);
                }
            }
        }
    }
}

/// Returns the body of an RTF document. Malformed input yields whatever text can be read from it.
pub fn extract_body(mut input: &[u8]) -> Body {
    let mut reader = RtfReader {
        output: Output { units: Vec::new(), bytes: Vec::new(), encoding: WINDOWS_1252 },
        group: GroupState { fallback_length: 1, ..GroupState::default() },
        fonts: HashMap::new(),
        default_font: None,
        default_encoding: WINDOWS_1252,
        is_html: false,
        fallback: 0,
    };
    let (mut parents, mut depth) = (Vec::new(), 0_usize);
    while let Some(token) = next_token(&mut input) {
        match token {
            Token::GroupStart => {
                if depth < MAX_DEPTH {
                    parents.push(reader.group);
                }
                (depth, reader.fallback) = (depth + 1, 0);
            }
            Token::GroupEnd if depth <= 1 => break,
            Token::GroupEnd => {
                (depth, reader.fallback) = (depth - 1, 0);
                if depth < MAX_DEPTH {
                    reader.group = parents.pop().unwrap_or(reader.group);
                }
            }
            _ if reader.fallback > 0 => reader.fallback -= 1,
            Token::Byte(byte) => reader.push_byte(byte),
            Token::Control(name, parameter) => reader.apply_control(name, parameter, input),
        }
    }
    reader.output.flush();
    Body { text: String::from_utf16_lossy(&reader.output.units), is_html: reader.is_html }
}

/// Returns the UTF-16 code unit that a control word or control symbol stands for.
fn special_character(name: &[u8]) -> Option<u16> {
    Some(match name {
        b"par" | b"line" | b"row" | b"nestrow" | b"sect" | b"page" | b"\r" | b"\n" => 0x0a,
        b"tab" | b"cell" | b"nestcell" => 0x09,
        b"emspace" | b"enspace" | b"qmspace" => 0x20,
        b"~" => 0xa0,
        b"_" => 0x2011,
        b"endash" => 0x2013,
        b"emdash" => 0x2014,
        b"lquote" => 0x2018,
        b"rquote" => 0x2019,
        b"ldblquote" => 0x201c,
        b"rdblquote" => 0x201d,
        b"bullet" => 0x2022,
        _ => return None,
    })
}

/// Returns the encoding for an `\fcharset` value, or `None` if the document's code page applies.
fn font_encoding(charset: i32) -> Option<&'static Encoding> {
    code_page(match charset {
        0 => 1252,
        77 => 10000,
        128 => 932,
        129 => 949,
        134 => 936,
        136 => 950,
        161 => 1253,
        162 => 1254,
        163 => 1258,
        177 => 1255,
        178 => 1256,
        186 => 1257,
        204 => 1251,
        222 => 874,
        238 => 1250,
        _ => return None,
    })
}

/// Returns the encoding of a Windows code page.
pub fn code_page(number: i32) -> Option<&'static Encoding> {
    match number {
        932 => Some(encoding_rs::SHIFT_JIS),
        936 => Some(encoding_rs::GBK),
        949 | 51949 => Some(encoding_rs::EUC_KR),
        950 => Some(encoding_rs::BIG5),
        10000 => Some(encoding_rs::MACINTOSH),
        20866 => Some(encoding_rs::KOI8_R),
        21866 => Some(encoding_rs::KOI8_U),
        28591..=28606 => Encoding::for_label(format!("iso-8859-{}", number - 28590).as_bytes()),
        50220..=50222 => Some(encoding_rs::ISO_2022_JP),
        51932 => Some(encoding_rs::EUC_JP),
        54936 => Some(encoding_rs::GB18030),
        65001 => Some(encoding_rs::UTF_8),
        _ => Encoding::for_label(format!("windows-{number}").as_bytes()),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn text_is_extracted() {
        for (rtf, text) in [
            (
                r"{\rtf1{\fonttbl{\f0 Arial;}}{\*\generator x;}a {\b b}\par c\tab\{\\\}}x",
                "a b\nc\t{\\}",
            ),
            (r"{\rtf1\ansicpg1250 \'b9{\v hidden}\emdash}", "ą—"),
            (
                r"{\rtf1\deff1{\fonttbl{\f1\fcharset204 A;}{\f2\fcharset128 B;}}\'e4{\f2\'83e}\'e0}",
                "дテа",
            ),
            (r"{\rtf1\u8364?{\uc2\u26085\'93\'fa}\u-10179?\u-8704?!}", "€日😀!"),
            (r"{\rtf1 a{\pict\bin2 }}}b{\field{\*\fldinst x}{\fldrslt c}}}", "abc"),
            (r"{\rtf1 truncated\'e", "truncated"),
        ] {
            assert_eq!(
                extract_body(rtf.as_bytes()),
                Body { text: text.into(), is_html: false },
                "{rtf}"
            );
        }
    }

    #[test]
    fn encapsulated_html_is_recovered() {
        let rtf = br#"{\rtf1\ansi\fromhtml1{\*\htmltag64 <p>}\htmlrtf{\b\htmlrtf0 Gr\'fc\'dfe
{\*\htmltag84 &amp;}\htmlrtf &}\par\htmlrtf0{\*\mhtmltag84 <img src="x">}{\*\htmltag84 <img src="cid:1">}}"#;
        let text = r#"<p>Grüße&amp;<img src="cid:1">"#.into();
        assert_eq!(extract_body(rtf), Body { text, is_html: true });
    }

    proptest! {
        #[test]
        fn any_text_survives_encoding_and_nesting(text in "\\PC{0,40}", depth in 0..2 * MAX_DEPTH) {
            let units: Vec<_> =
                text.encode_utf16().map(|unit| format!("\\u{}?", unit.cast_signed())).collect();
            let (open, close) = ("{".repeat(depth), "}".repeat(depth));
            let rtf = format!("{{\\rtf1{open}{}{close}.}}", units.concat());
            prop_assert_eq!(extract_body(rtf.as_bytes()).text, text + ".");
        }

        #[test]
        fn malformed_input_does_not_panic(
            rtf in r"([{}\\' a*é-]|\\(u|uc|bin|f|fcharset|ansicpg|fromhtml|htmltag)-?[0-9]{0,11}){0,40}",
        ) {
            prop_assert!(extract_body(rtf.as_bytes()).text.chars().count() <= rtf.len());
        }
    }
}
