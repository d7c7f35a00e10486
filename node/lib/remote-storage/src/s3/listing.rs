//! Reads a page of a ListObjectsV2 response.
//!
//! Elements are matched by their local names, because Google Cloud Storage uses an XML namespace of
//! its own and other servers use none. Elements that a listing does not need are not validated.

use percent_encoding::percent_decode_str;
use posthouse_net::xml::Element;

use crate::{StorageEntry, StorageEntryKind};

#[derive(Debug, PartialEq, Eq)]
pub(super) struct ListingPage {
    /// The objects and common prefixes, named by their full keys.
    pub(super) entries: Vec<StorageEntry>,
    /// The token that requests the next page. It is `None` on the last page.
    pub(super) continuation_token: Option<String>,
}

impl ListingPage {
    /// Fails unless the page is complete, because callers treat an unlisted object as missing.
    pub(super) fn parse(body: &str) -> Result<Self, &'static str> {
        let root = Element::parse_lenient(body).map_err(|_| "it is not well-formed XML")?;
        if root.name.parts().1 != "ListBucketResult" {
            return Err("the root element is not ListBucketResult");
        }
        let is_encoded = field(&root, "EncodingType").as_deref() == Some("url");
        let decode = |key: String| if is_encoded { url_decode(key) } else { key };
        let mut entries = Vec::new();
        for object in root.children_named("Contents") {
            let size = field(object, "Size").map(|size| size.trim().parse()).transpose();
            let modified = field(object, "LastModified").and_then(|at| at.trim().parse().ok());
            entries.push(StorageEntry {
                name: decode(field(object, "Key").ok_or("an object has no key")?),
                kind: StorageEntryKind::File,
                size: size.map_err(|_| "an object has an invalid size")?.unwrap_or(0),
                modified: modified.map(jiff::Timestamp::as_second),
            });
        }
        let groups = root.children_named("CommonPrefixes");
        let prefixes = groups.flat_map(|group| group.children_named("Prefix"));
        entries.extend(prefixes.map(|prefix| StorageEntry {
            name: decode(prefix.text().into_owned()),
            kind: StorageEntryKind::Folder,
            size: 0,
            modified: None,
        }));
        Ok(Self { entries, continuation_token: continuation_token(&root)? })
    }
}

fn continuation_token(root: &Element) -> Result<Option<String>, &'static str> {
    let token = field(root, "NextContinuationToken");
    match field(root, "IsTruncated").map(|flag| flag.trim().to_ascii_lowercase()).as_deref() {
        None => Ok(token),
        Some("false" | "0") => Ok(None),
        Some(_) => token.map(Some).ok_or("it is truncated but has no continuation token"),
    }
}

/// Returns the text of a child element, unless the element is missing or empty.
fn field(parent: &Element, name: &str) -> Option<String> {
    parent.child_named(name).map(|child| child.text().into_owned()).filter(|text| !text.is_empty())
}

/// Amazon S3 encodes a space as `+`. Other servers use `%20`, and all encode a plus sign as `%2B`.
fn url_decode(key: String) -> String {
    let spaced = key.replace('+', " ");
    percent_decode_str(&spaced).decode_utf8().map_or(key, |decoded| decoded.into_owned())
}

#[cfg(test)]
mod tests {
    use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn keys_round_trip_and_incomplete_pages_fail(
            key in "[a-c +%&<ü/]{1,12}",
            space in "\\+|%20",
            cut in any::<prop::sample::Index>(),
        ) {
            let encoded = utf8_percent_encode(&key, NON_ALPHANUMERIC).to_string();
            let body = format!(
                "<ListBucketResult><Contents><Key>{}</Key></Contents>\
                 <EncodingType>url</EncodingType></ListBucketResult>",
                encoded.replace("%20", &space)
            );
            let page = ListingPage::parse(&body).unwrap();
            prop_assert_eq!(&page.entries[0].name, &key);
            prop_assert!(ListingPage::parse(&body[..cut.index(body.len())]).is_err());
        }
    }
}
