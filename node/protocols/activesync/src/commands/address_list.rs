//! Searches of the global address list: the GAL store of Search, and the GAL criterion of Find.

use std::ops::Range;

use posthouse_directory::AccountView;
use posthouse_items::people::{Lookup, display_name, matching_entries, photo};

use crate::{
    error::{Error, Result, status::SUCCESS},
    request_line::Version,
    session::Session,
    wbxml::{
        Element, Tag,
        tags::{find, gal, search},
    },
};

pub(super) const MAX_QUERY_CHARS: usize = 256;
/// The maximum number of entries in one response.
const MAX_RESULTS: usize = 100;
/// The maximum size of all photos in one response, in bytes.
const MAX_PICTURE_BYTES: usize = 2 << 20;

const INVALID_REQUEST: u16 = 2;
const NO_PICTURE: u16 = 173;
const PICTURE_TOO_LARGE: u16 = 174;
const PICTURE_LIMIT_REACHED: u16 = 175;

/// The limits for the photos of one response.
pub(super) struct PictureLimits {
    max_size: usize,
    remaining: usize,
    remaining_bytes: usize,
}

impl PictureLimits {
    /// Reads the `Picture` option. Returns `None` if the client wants no photos.
    pub(super) fn parse(
        version: Version,
        options: Option<&Element>,
        tags: [Tag; 3],
    ) -> Option<Self> {
        let [picture, max_size, max_pictures] = tags;
        let picture = options?.child(picture).filter(|_| version >= Version::V14_1)?;
        Some(Self {
            max_size: picture.parse(max_size).unwrap_or(usize::MAX),
            remaining: picture.parse(max_pictures).unwrap_or(usize::MAX),
            remaining_bytes: MAX_PICTURE_BYTES,
        })
    }

    /// Returns the photo if it may be sent, and otherwise the status that says why not.
    pub(super) fn admit(&mut self, photo: Option<Vec<u8>>) -> Result<Vec<u8>, u16> {
        let photo = photo.ok_or(NO_PICTURE)?;
        if photo.len() > self.max_size {
            return Err(PICTURE_TOO_LARGE);
        }
        if self.remaining == 0 || photo.len() > self.remaining_bytes {
            return Err(PICTURE_LIMIT_REACHED);
        }
        self.remaining -= 1;
        self.remaining_bytes -= photo.len();
        Ok(photo)
    }
}

/// A request for one page of entries.
struct Query<'a> {
    text: &'a str,
    range: Range<usize>,
    pictures: Option<PictureLimits>,
}

struct Page {
    /// The children of `Properties` for each entry.
    entries: Vec<Vec<Element>>,
    /// The zero-based positions of the first and the last entry, unless the page is empty.
    range: Option<String>,
    total: usize,
}

impl<'a> Query<'a> {
    /// Returns `None` if the text or the range is invalid. A range is cut to [`MAX_RESULTS`].
    fn new(
        text: Option<&'a str>,
        range: Option<&str>,
        pictures: Option<PictureLimits>,
    ) -> Option<Self> {
        let text = text?.trim();
        let (first, last) = range.unwrap_or("0-99").trim().split_once('-')?;
        let (first, last) = (usize::from(first.parse::<u16>().ok()?), last.parse::<usize>().ok()?);
        let range = first..last.saturating_add(1).min(first + MAX_RESULTS);
        let is_valid = (1..=MAX_QUERY_CHARS).contains(&text.chars().count()) && !range.is_empty();
        is_valid.then_some(Self { text, range, pictures })
    }

    async fn run(mut self, session: &Session) -> Result<Page> {
        let (found, mut entries) =
            (matching_entries(session, self.text, Lookup::Search).await?, Vec::new());
        for entry in found.iter().take(self.range.end).skip(self.range.start) {
            let mut properties = properties(&entry.view());
            if let Some(limits) = &mut self.pictures {
                properties.push(match limits.admit(photo(session, entry.id()).await?) {
                    Ok(data) => {
                        gal::Picture.of([gal::Status.text(SUCCESS), gal::Data.opaque(data)])
                    }
                    Err(status) => gal::Picture.of([gal::Status.text(status)]),
                });
            }
            entries.push(properties);
        }
        let first = self.range.start;
        let range = entries.len().checked_sub(1).map(|more| format!("{first}-{}", first + more));
        Ok(Page { entries, range, total: found.len() })
    }
}

fn properties(account: &AccountView<'_>) -> Vec<Element> {
    let person = account.person();
    let fields = [
        (gal::DisplayName, display_name(account)),
        (gal::Phone, person.phone),
        (gal::Office, person.office),
        (gal::Title, person.title),
        (gal::Company, person.company),
        (gal::Alias, account.name),
        (gal::FirstName, person.given_name),
        (gal::LastName, person.surname),
        (gal::HomePhone, person.home_phone),
        (gal::MobilePhone, person.mobile),
        (gal::EmailAddress, account.primary_address()),
    ];
    let present = fields.into_iter().filter(|(_, text)| !text.is_empty());
    present.map(|(tag, text)| tag.text(text)).collect()
}

/// Answers a Search request for the GAL store.
pub(crate) async fn search(session: &Session, request: &Element) -> Result<Element> {
    let store = request.child(search::Store).ok_or(Error::Malformed)?;
    let options = store.child(search::Options);
    let tags = [search::Picture, search::MaxSize, search::MaxPictures];
    let pictures = PictureLimits::parse(session.version(), options, tags);
    let range = options.and_then(|options| options.text_of(search::Range));
    let store = match Query::new(store.text_of(search::Query), range, pictures) {
        Some(query) => search_results(query.run(session).await?),
        None => search::Store.of([search::Status.text(INVALID_REQUEST)]),
    };
    Ok(search::Search.of([search::Status.text(SUCCESS), search::Response.of([store])]))
}

fn search_results(Page { entries, range, total }: Page) -> Element {
    let store = search::Store.of([search::Status.text(SUCCESS)]);
    // A search without matches has one empty result (MS-ASCMD §2.2.3.155.3).
    let Some(range) = range else { return store.with(search::Result.empty()) };
    let results = entries.into_iter().map(|one| search::Result.of([search::Properties.of(one)]));
    store.with_all(results).with_all([search::Range.text(range), search::Total.text(total)])
}

/// Answers a Find request with a `GalSearchCriterion`.
pub(crate) async fn find(session: &Session, request: &Element) -> Result<Element> {
    let criterion = request.at(&[find::ExecuteSearch, find::GalSearchCriterion]);
    let criterion = criterion.ok_or(Error::Malformed)?;
    let options = criterion.child(find::Options);
    let tags = [find::Picture, find::MaxSize, find::MaxPictures];
    let pictures = PictureLimits::parse(session.version(), options, tags);
    let range = options.and_then(|options| options.text_of(find::Range));
    let query = Query::new(criterion.text_of(find::Query), range, pictures);
    let page = query.ok_or(Error::Status(INVALID_REQUEST))?.run(session).await?;
    let results = page.entries.into_iter().map(|one| find::Result.of([find::Properties.of(one)]));
    let response = find::Response
        .of([find::Status.text(SUCCESS)])
        .with_all(results)
        .with_all(page.range.map(|range| find::Range.text(range)))
        .with(find::Total.text(page.total));
    Ok(find::Find.of([find::Status.text(SUCCESS), response]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn range_is_limited_and_invalid_queries_are_refused() {
        let range =
            |text: &str, range| Query::new(Some(text), range, None).map(|query| query.range);
        assert_eq!(range("an", None), Some(0..100));
        assert_eq!(range("an", Some("5-5")), Some(5..6));
        assert_eq!(range("an", Some("10-9999")), Some(10..110));
        for invalid in ["5-4", "5", "-1-4", "a-b", ""] {
            assert_eq!(range("an", Some(invalid)), None, "{invalid}");
        }
        assert_eq!([range(" ", None), range(&"a".repeat(257), None)], [None, None]);
    }

    #[test]
    fn photos_respect_the_limits_of_the_client() {
        let tags = [search::Picture, search::MaxSize, search::MaxPictures];
        let picture = search::Picture.of([search::MaxSize.text(3), search::MaxPictures.text(1)]);
        let options = search::Options.of([picture]);
        assert!(PictureLimits::parse(Version::V14_0, Some(&options), tags).is_none());
        let mut limits = PictureLimits::parse(Version::V14_1, Some(&options), tags).unwrap();
        let photos = [None, Some(vec![0; 4]), Some(vec![0; 3]), Some(vec![0])];
        let expected = [Err(173), Err(174), Ok(vec![0; 3]), Err(175)];
        assert_eq!(photos.map(|photo| limits.admit(photo)), expected);
    }
}
