//! Resolves the images that a message body refers to and generates local URLs for them.

use std::collections::{BTreeSet, HashMap};

use ammonia::Url;

use crate::mail::message::{Leaf, Letter, content_id};

/// The maximum number of remote images in one message.
const MAX_REMOTE: usize = 500;

/// The account and blob id of a message, from which the URLs of its parts are built.
#[derive(Clone, Default)]
pub(crate) struct Place {
    pub(crate) account: String,
    pub(crate) blob: String,
    /// Whether the viewer is allowed to load remote images.
    pub(crate) allows_remote: bool,
}

impl Place {
    pub(crate) fn blob_of(&self, part: usize) -> String {
        format!("{}-{part}", self.blob)
    }
}

/// The images that a message body refers to.
#[derive(Default)]
pub(crate) struct Survey {
    /// The numbers of the referenced parts.
    pub(crate) named: BTreeSet<usize>,
    pub(crate) remote: BTreeSet<Url>,
}

pub(super) enum Picture {
    /// A part of the message, with its Content-ID and download URL.
    Part(String, String),
    /// A `data:` URL.
    Data(String),
    Remote(Url),
}

pub(super) struct Pictures<'a> {
    letter: &'a Letter,
    place: &'a Place,
    parts: HashMap<String, Leaf<'a>>,
    /// The hash of the message, if remote images are displayed.
    key: Option<[u8; 32]>,
    pub(super) survey: Survey,
}

impl<'a> Pictures<'a> {
    pub(super) fn new(letter: &'a Letter, place: &'a Place, remote: bool) -> Self {
        let leaves = letter.lists().all.into_iter().rev();
        let parts =
            leaves.filter_map(|leaf| Some((content_id(leaf.part)?.to_lowercase(), leaf))).collect();
        let key = (remote && place.allows_remote).then(|| key(letter));
        Self { letter, place, parts, key, survey: Survey::default() }
    }

    pub(super) fn find(&mut self, source: &str) -> Option<Picture> {
        let source = source.trim();
        let (scheme, rest) =
            source.split_once(':').filter(|_| !source.starts_with("//")).unwrap_or(("", source));
        match scheme.to_ascii_lowercase().as_str() {
            "cid" => {
                let leaf = self.parts.get(&rest.to_lowercase());
                let leaf = *leaf.or_else(|| self.parts.get(&unescaped(rest).to_lowercase()))?;
                let address = self.address_of(leaf)?;
                self.survey.named.insert(leaf.number);
                Some(Picture::Part(content_id(leaf.part)?.to_owned(), address))
            }
            "data" => {
                let (kind, data) = rest.strip_prefix("image/")?.split_once(";base64,")?;
                let data: String = data
                    .chars()
                    .filter(|c| c.is_ascii_alphanumeric() || "+/=".contains(*c))
                    .collect();
                let is_shown = ["png", "jpeg", "jpg", "gif", "webp", "avif"].contains(&kind);
                is_shown.then(|| Picture::Data(format!("data:image/{kind};base64,{data}")))
            }
            "http" | "https" => self.remote(source),
            "" if source.starts_with("//") => self.remote(&format!("https:{source}")),
            _ => None,
        }
    }

    fn remote(&mut self, source: &str) -> Option<Picture> {
        let url = Url::parse(source).ok().filter(|url| url.as_str().len() <= 4096)?;
        if self.survey.remote.len() < MAX_REMOTE {
            self.survey.remote.insert(url.clone());
        }
        self.survey.remote.contains(&url).then_some(Picture::Remote(url))
    }

    /// Returns the download URL of a part if the part is an image.
    pub(super) fn address_of(&self, leaf: Leaf<'_>) -> Option<String> {
        let (kind, blob) = (self.letter.picture_type(leaf.part)?, self.place.blob_of(leaf.number));
        Some(format!("/jmap/download/{}/{blob}/picture?type={kind}", self.place.account))
    }

    /// Returns the URL that the browser should request, or `None` if the image is blocked.
    pub(super) fn address(&mut self, source: &str) -> Option<String> {
        match self.find(source)? {
            Picture::Part(_, address) | Picture::Data(address) => Some(address),
            Picture::Remote(url) => {
                let Place { account, blob, .. } = self.place;
                Some(format!("/jmap/picture/{account}/{blob}/{}", mark(&self.key?, &url)))
            }
        }
    }
}

pub(super) fn key(letter: &Letter) -> [u8; 32] {
    blake3::hash(&letter.bytes).into()
}

/// Returns the token that identifies a remote image in a proxy URL. It depends on the entire
/// message, so a message cannot contain the tokens of its own images.
pub(super) fn mark(key: &[u8; 32], url: &Url) -> String {
    blake3::keyed_hash(key, url.as_str().as_bytes()).to_hex()[..32].to_owned()
}

/// Decodes the percent-encoding of a `cid:` URL (RFC 2392).
fn unescaped(text: &str) -> String {
    let encoded = text.replace('=', "=3D").replace('%', "=");
    String::from_utf8_lossy(&posthouse_mime::quoted_printable(encoded.as_bytes())).into_owned()
}
