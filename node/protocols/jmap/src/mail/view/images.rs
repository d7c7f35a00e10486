//! Resolves the images that a message body refers to and generates local URLs for them.

use std::collections::{BTreeSet, HashMap};

use ammonia::Url;
use posthouse_mime::html::{ImageResolver, ImageSource};
use posthouse_net::percent;

use crate::mail::message::{DISPLAYED_FORM, LeafPart, ParsedMessage, content_id};

/// The maximum number of remote images in one message.
const MAX_REMOTE_IMAGES: usize = 500;

/// The account and blob id of a message, from which the URLs of its parts are built.
#[derive(Clone, Default)]
pub(crate) struct MessageLocation {
    pub(crate) account: String,
    pub(crate) blob: String,
    /// Whether the viewer is allowed to load remote images.
    pub(crate) allows_remote_images: bool,
}

impl MessageLocation {
    pub(crate) fn part_blob_id(&self, part: usize) -> String {
        format!("{}-{part}", self.blob)
    }

    /// Returns the location of the displayed form of the message.
    pub(crate) fn displayed_form(&self) -> Self {
        Self { blob: format!("{}-{DISPLAYED_FORM}", self.blob), ..self.clone() }
    }
}

/// The images that a message body refers to.
#[derive(Default)]
pub(crate) struct ImageReferences {
    /// The numbers of the referenced parts.
    pub(crate) parts: BTreeSet<usize>,
    pub(crate) remote: BTreeSet<Url>,
}

pub(super) struct MessageImages<'a> {
    message: &'a ParsedMessage,
    location: &'a MessageLocation,
    parts: HashMap<String, LeafPart<'a>>,
    /// The hash of the message, which is the key for [`image_token`]. It is `None` unless remote
    /// images are displayed.
    key: Option<[u8; 32]>,
    pub(super) references: ImageReferences,
}

impl<'a> MessageImages<'a> {
    pub(super) fn new(
        message: &'a ParsedMessage,
        location: &'a MessageLocation,
        remote: bool,
    ) -> Self {
        let leaves = message.part_lists().all.into_iter().rev();
        let parts =
            leaves.filter_map(|leaf| Some((content_id(leaf.part)?.to_lowercase(), leaf))).collect();
        let key = (remote && location.allows_remote_images).then(|| message_key(message));
        Self { message, location, parts, key, references: ImageReferences::default() }
    }

    fn resolve_remote(&mut self, source: &str) -> Option<ImageSource> {
        let url = Url::parse(source).ok().filter(|url| url.as_str().len() <= 4096)?;
        if self.references.remote.len() < MAX_REMOTE_IMAGES {
            self.references.remote.insert(url.clone());
        }
        self.references.remote.contains(&url).then_some(ImageSource::Remote(url))
    }

    /// Returns the download URL of a part if the part is an image.
    pub(super) fn part_url(&self, leaf: LeafPart<'_>) -> Option<String> {
        let (kind, blob) =
            (self.message.image_type(leaf.part)?, self.location.part_blob_id(leaf.number));
        Some(format!("/jmap/download/{}/{blob}/picture?type={kind}", self.location.account))
    }
}

impl ImageResolver for MessageImages<'_> {
    fn resolve(&mut self, source: &str) -> Option<ImageSource> {
        let source = source.trim();
        let (scheme, rest) =
            source.split_once(':').filter(|_| !source.starts_with("//")).unwrap_or(("", source));
        match scheme.to_ascii_lowercase().as_str() {
            "cid" => {
                let leaf = self.parts.get(&rest.to_lowercase());
                let leaf =
                    *leaf.or_else(|| self.parts.get(&percent::decode(rest).to_lowercase()))?;
                let url = self.part_url(leaf)?;
                self.references.parts.insert(leaf.number);
                Some(ImageSource::Part(content_id(leaf.part)?.to_owned(), url))
            }
            "data" => {
                let (kind, data) = rest.strip_prefix("image/")?.split_once(";base64,")?;
                let data: String = data
                    .chars()
                    .filter(|c| c.is_ascii_alphanumeric() || "+/=".contains(*c))
                    .collect();
                let is_allowed = ["png", "jpeg", "jpg", "gif", "webp", "avif"].contains(&kind);
                is_allowed.then(|| ImageSource::Data(format!("data:image/{kind};base64,{data}")))
            }
            "http" | "https" => self.resolve_remote(source),
            "" if source.starts_with("//") => self.resolve_remote(&format!("https:{source}")),
            _ => None,
        }
    }

    fn resolve_url(&mut self, source: &str) -> Option<String> {
        match self.resolve(source)? {
            ImageSource::Part(_, local_url) | ImageSource::Data(local_url) => Some(local_url),
            ImageSource::Remote(url) => {
                let MessageLocation { account, blob, .. } = self.location;
                Some(format!("/jmap/picture/{account}/{blob}/{}", image_token(&self.key?, &url)))
            }
        }
    }
}

pub(super) fn message_key(message: &ParsedMessage) -> [u8; 32] {
    blake3::hash(&message.bytes).into()
}

/// Returns the token that identifies a remote image in a proxy URL. The token depends on the hash
/// of the entire message, so a sender cannot embed valid proxy URLs in the message itself.
pub(super) fn image_token(key: &[u8; 32], url: &Url) -> String {
    blake3::keyed_hash(key, url.as_str().as_bytes()).to_hex()[..32].to_owned()
}
