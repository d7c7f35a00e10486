//! Reads the attachments and the body of a TNEF stream.

use encoding_rs::{Encoding, WINDOWS_1252};

use super::{
    compressed_rtf,
    properties::{self, BINARY, OBJECT, Property, take_u16, take_u32},
};
use crate::rtf;

/// Attribute ids (MS-OXTNEF §2.1.3.2).
pub(super) const ATT_OEM_CODEPAGE: u32 = 0x0006_9007;
pub(super) const ATT_MESSAGE_CLASS: u32 = 0x0007_8008;
pub(super) const ATT_BODY: u32 = 0x0002_800c;
pub(super) const ATT_SUBJECT: u32 = 0x0001_8004;
pub(super) const ATT_MSG_PROPS: u32 = 0x0006_9003;
pub(super) const ATT_RECIP_TABLE: u32 = 0x0006_9004;
pub(super) const ATT_ATTACH_REND_DATA: u32 = 0x0006_9002;
pub(super) const ATT_ATTACH_TITLE: u32 = 0x0001_8010;
pub(super) const ATT_ATTACH_DATA: u32 = 0x0006_800f;
pub(super) const ATT_ATTACHMENT: u32 = 0x0006_9005;

/// Property ids (MS-OXPROPS).
const MESSAGE_CLASS: u32 = 0x001a;
const SENSITIVITY: u32 = 0x0036;
const BODY: u32 = 0x1000;
const RTF_COMPRESSED: u32 = 0x1009;
const HTML: u32 = 0x1013;
const INTERNET_CODEPAGE: u32 = 0x3fde;
const PRIVATE: u32 = 0x8506;
const VOTING_BUTTONS: u32 = 0x8520;
const ATTACH_DATA: u32 = 0x3701;
const ATTACH_METHOD: u32 = 0x3705;
const ATTACH_LONG_FILENAME: u32 = 0x3707;
const ATTACH_MIME_TAG: u32 = 0x370e;
const ATTACH_CONTENT_ID: u32 = 0x3712;

/// The value of [`SENSITIVITY`] for a private item (MS-OXCMSG §2.2.1.13).
const SENSITIVITY_PRIVATE: u32 = 2;
/// The values of [`ATTACH_METHOD`] for a file and for a link to a web service (MS-OXCMSG §2.2.2.9).
const BY_VALUE: u32 = 1;
const BY_WEB_REFERENCE: u32 = 7;
/// The size of the interface identifier that precedes the data of an object.
pub(super) const INTERFACE_ID_BYTES: usize = 16;

pub(super) const SIGNATURE: &[u8] = &[0x78, 0x9f, 0x3e, 0x22];
/// The maximum number of attachments that are read from one stream.
pub(super) const MAX_ATTACHMENTS: usize = 1_000;
/// The number of levels of embedded items that are converted, searched and checked for privacy.
pub const MAX_ITEM_DEPTH: usize = 3;
/// The maximum length of a file name, a media type or a content id, in characters.
const MAX_NAME: usize = 200;

/// The content of a `winmail.dat` file.
#[derive(Debug)]
pub struct Tnef<'a> {
    pub attachments: Vec<TnefAttachment<'a>>,
    /// The stream is malformed or exceeds a limit, so that its end was not read.
    pub is_truncated: bool,
    /// The sender has marked the message or meeting as private.
    pub is_private: bool,
    /// The stream has a wrong checksum, a malformed property list or voting buttons.
    has_unread_data: bool,
    /// The message class, in lower case.
    class: String,
    pub(super) encoding: &'static Encoding,
    /// The undecoded attributes from which [`Self::envelope`] is read.
    pub(super) properties: &'a [u8],
    pub(super) recipients: &'a [u8],
    pub(super) legacy_subject: &'a [u8],
    html_encoding: Option<&'static Encoding>,
    plain: Option<Property<'a>>,
    html: Option<Property<'a>>,
    rtf: Option<&'a [u8]>,
}

/// A file in a TNEF stream. Its names have no directory and no control characters.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TnefAttachment<'a> {
    /// The long file name, or else the short one. It may be empty.
    pub name: String,
    /// The short file name, which old clients use.
    pub short_name: String,
    /// The declared media type, in lower case and without parameters, if it is well-formed.
    pub media_type: Option<String>,
    /// The content id, without angle brackets, by which an HTML body refers to the file.
    pub content_id: Option<String>,
    pub content: Option<&'a [u8]>,
    /// What the attachment is, if it is not a file. `content` is then at most a placeholder.
    pub object: Option<TnefObject<'a>>,
}

/// An attachment that is not a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TnefObject<'a> {
    /// A message or another Outlook item, which is itself a TNEF stream.
    Item(&'a [u8]),
    /// The data of an OLE object, which is normally a compound file (MS-CFB).
    Ole(&'a [u8]),
    /// A link to a file in a web service.
    WebLink,
    /// A reference to a file system, or an object whose data is missing or ambiguous.
    Unreadable,
}

impl<'a> TnefObject<'a> {
    fn from_data(value: &'a [u8]) -> Self {
        match value.get(INTERFACE_ID_BYTES..) {
            None | Some([]) => Self::Unreadable,
            Some(data) if data.starts_with(SIGNATURE) => Self::Item(data),
            Some(data) => Self::Ole(data),
        }
    }
}

/// The format in which the sender wrote a body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TnefBodyFormat {
    Plain,
    Html,
    /// Rich text. Only its plain text is extracted.
    Rtf,
}

/// The body of a TNEF message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TnefBody {
    pub text: String,
    pub format: TnefBodyFormat,
}

impl<'a> Tnef<'a> {
    /// Reads as much of a stream as possible, in linear time and without copying the files.
    /// Returns `None` if `bytes` do not begin with the TNEF signature.
    pub fn parse(bytes: &'a [u8]) -> Option<Self> {
        // A key of two bytes follows the signature.
        let mut rest = bytes.strip_prefix(SIGNATURE)?.get(2..).unwrap_or_default();
        let mut tnef = Self {
            attachments: Vec::new(),
            is_truncated: false,
            is_private: false,
            has_unread_data: false,
            class: String::new(),
            encoding: WINDOWS_1252,
            properties: &[],
            recipients: &[],
            legacy_subject: &[],
            html_encoding: None,
            plain: None,
            html: None,
            rtf: None,
        };
        // Some writers end the stream with a line break.
        while !matches!(rest, b"" | b"\n" | b"\r\n") && !tnef.is_truncated {
            tnef.is_truncated = tnef.read_attribute(&mut rest).is_none();
        }
        Some(tnef)
    }

    /// Returns whether the stream is an ordinary message, rather than a meeting request, a contact
    /// or another kind of item.
    pub fn is_ordinary_message(&self) -> bool {
        matches!(self.class.as_str(), "" | "ipm.note" | "ipm.microsoft mail.note")
    }

    /// Returns whether the stream is an ordinary message that consists only of a body, files and
    /// embedded items. Private messages and damaged streams, for example, do not. The content of
    /// the embedded items is not examined.
    pub fn has_only_attachments_and_body(&self) -> bool {
        let is_readable = |file: &TnefAttachment<'_>| match file.object {
            None => file.content.is_some(),
            Some(object) => matches!(object, TnefObject::Item(_)),
        };
        self.is_ordinary_message()
            && !(self.is_truncated || self.has_unread_data || self.is_private)
            && self.attachments.iter().all(is_readable)
    }

    /// Returns whether the message or an item in it is private.
    pub fn has_private_item(&self) -> bool {
        self.has_private_item_within(MAX_ITEM_DEPTH)
    }

    fn has_private_item_within(&self, levels: usize) -> bool {
        let mut items = self.attachments.iter().filter_map(TnefAttachment::item);
        self.is_private || levels > 0 && items.any(|item| item.has_private_item_within(levels - 1))
    }

    /// Returns whether the stream wraps a signed or encrypted message (MS-OXOSMIME).
    pub fn is_signed_or_encrypted(&self) -> bool {
        let mut types = self.attachments.iter().filter_map(|file| file.media_type.as_deref());
        [".smime", ".secure", ".gpgol"].iter().any(|mark| self.class.contains(mark))
            || types.any(|kind| kind == "multipart/signed" || kind.ends_with("pkcs7-mime"))
    }

    /// Decodes the richest form of the body. The text is empty if that form is unreadable and the
    /// stream has no plain text.
    pub fn body(&self) -> Option<TnefBody> {
        use TnefBodyFormat::{Html, Plain, Rtf};
        if let Some(html) = self.html {
            let text = html.text(self.html_encoding.unwrap_or(self.encoding));
            return Some(TnefBody { text, format: Html });
        }
        let plain = self.plain.map(|plain| plain.text(self.encoding));
        let Some(compressed) = self.rtf else {
            return plain.map(|text| TnefBody { text, format: Plain });
        };
        let document = compressed_rtf::decompress(compressed).unwrap_or_default();
        let rtf::Body { text, is_html } = rtf::extract_body(&document);
        if is_html {
            return Some(TnefBody { text, format: Html });
        }
        // RTF that only encapsulates plain text says so in its header (MS-OXRTFEX §2.1.3.1.1).
        let is_plain = document.windows(9).take(100).any(|word| word == b"\\fromtext");
        Some(TnefBody { text: plain.unwrap_or(text), format: if is_plain { Plain } else { Rtf } })
    }

    /// Reads one attribute, which consists of level, id, length, value and checksum.
    fn read_attribute(&mut self, input: &mut &'a [u8]) -> Option<()> {
        let (_level, id, length) = (input.split_off_first()?, take_u32(input)?, take_u32(input)?);
        let (value, checksum) = (input.split_off(..length as usize)?, take_u16(input)?);
        let encoding = self.encoding;
        let mut is_intact = self::checksum(value) == checksum;
        match id {
            ATT_OEM_CODEPAGE => self.encoding = code_page(value).unwrap_or(encoding),
            ATT_MESSAGE_CLASS => self.class = properties::decode(value, encoding).to_lowercase(),
            ATT_BODY => self.plain = Some(Property { id: BODY, kind: properties::STRING_8, value }),
            ATT_SUBJECT => self.legacy_subject = value,
            ATT_RECIP_TABLE => self.recipients = value,
            ATT_MSG_PROPS => {
                self.properties = value;
                is_intact &= properties::for_each(value, |one| self.set_property(one)).is_some();
            }
            ATT_ATTACH_REND_DATA if self.attachments.len() >= MAX_ATTACHMENTS => return None,
            ATT_ATTACH_REND_DATA => self.attachments.push(TnefAttachment::default()),
            ATT_ATTACH_TITLE => {
                let file = self.current_attachment()?;
                file.short_name = file_name(&properties::decode(value, encoding));
                if file.name.is_empty() {
                    file.name.clone_from(&file.short_name);
                }
            }
            ATT_ATTACH_DATA => {
                is_intact &= self.current_attachment()?.content.replace(value).is_none();
            }
            ATT_ATTACHMENT => {
                let file = self.current_attachment()?;
                is_intact &= file.read_properties(value, encoding).is_some();
            }
            _ => {}
        }
        self.has_unread_data |= !is_intact;
        Some(())
    }

    /// Returns the attachment that is being read. The first one may lack its opening attribute.
    fn current_attachment(&mut self) -> Option<&mut TnefAttachment<'a>> {
        if self.attachments.is_empty() {
            self.attachments.push(TnefAttachment::default());
        }
        self.attachments.last_mut()
    }

    fn set_property(&mut self, property: Property<'a>) {
        match property.id {
            MESSAGE_CLASS => self.class = property.text(self.encoding).to_lowercase(),
            BODY => self.plain = Some(property),
            HTML => self.html = Some(property),
            RTF_COMPRESSED => self.rtf = Some(property.value),
            INTERNET_CODEPAGE => self.html_encoding = code_page(property.value),
            SENSITIVITY => self.is_private |= property.integer() == Some(SENSITIVITY_PRIVATE),
            PRIVATE => self.is_private |= property.value.first().is_some_and(|byte| *byte != 0),
            VOTING_BUTTONS => self.has_unread_data = true,
            _ => {}
        }
    }
}

impl<'a> TnefAttachment<'a> {
    /// Parses the attachment if it is an embedded item.
    pub fn item(&self) -> Option<Tnef<'a>> {
        match self.object? {
            TnefObject::Item(stream) => Tnef::parse(stream),
            _ => None,
        }
    }

    /// Reads a property list. Returns `None` if it is malformed.
    fn read_properties(&mut self, list: &'a [u8], encoding: &'static Encoding) -> Option<()> {
        let mut method = None;
        let result = properties::for_each(list, |property| match property.id {
            ATTACH_METHOD => method = property.integer(),
            _ => self.set_property(property, encoding),
        });
        self.object = self.object.or(match method {
            None | Some(..=BY_VALUE) => None,
            Some(BY_WEB_REFERENCE) => Some(TnefObject::WebLink),
            Some(_) => Some(TnefObject::Unreadable),
        });
        result
    }

    fn set_property(&mut self, property: Property<'a>, encoding: &'static Encoding) {
        match (property.id, property.kind) {
            (ATTACH_DATA, BINARY) => self.content = self.content.or(Some(property.value)),
            (ATTACH_DATA, OBJECT) => {
                let object = TnefObject::from_data(property.value);
                // Clients may differ in which of two objects they open.
                let is_ambiguous = self.object.is_some_and(|earlier| earlier != object);
                self.object = Some(if is_ambiguous { TnefObject::Unreadable } else { object });
            }
            (ATTACH_LONG_FILENAME, _) => {
                let name = file_name(&property.text(encoding));
                if !name.is_empty() {
                    self.name = name;
                }
            }
            (ATTACH_MIME_TAG, _) => self.media_type = media_type(&property.text(encoding)),
            (ATTACH_CONTENT_ID, _) => {
                let text = property.text(encoding);
                let id = text.trim().trim_matches(['<', '>']);
                self.content_id = is_token(id, "@$=!#%&'*?^`{|}~/").then(|| id.to_owned());
            }
            _ => {}
        }
    }
}

pub(super) fn checksum(value: &[u8]) -> u16 {
    value.iter().fold(0, |sum, byte| sum.wrapping_add(u16::from(*byte)))
}

fn code_page(mut value: &[u8]) -> Option<&'static Encoding> {
    rtf::code_page(take_u32(&mut value)?.try_into().ok()?)
}

/// Removes the directory and control characters. An overlong name keeps its end, which has the
/// extension.
fn file_name(path: &str) -> String {
    let name = path.rsplit(['/', '\\']).next().unwrap_or(path).trim();
    let kept: Vec<char> = name.chars().rev().filter(|c| !c.is_control()).take(MAX_NAME).collect();
    kept.into_iter().rev().collect()
}

fn media_type(text: &str) -> Option<String> {
    let text = text.split(';').next()?.trim();
    let (kind, subtype) = text.split_once('/')?;
    (is_token(kind, "") && is_token(subtype, "")).then(|| text.to_ascii_lowercase())
}

/// Returns whether `text` is safe in a header field. `extra` lists further allowed characters.
pub(super) fn is_token(text: &str, extra: &str) -> bool {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "+-._".contains(c) || extra.contains(c);
    (1..=MAX_NAME).contains(&text.len()) && text.chars().all(is_allowed)
}
