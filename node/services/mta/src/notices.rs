//! The texts of the messages that the server sends to users, in the user's language.
//!
//! To add a text, add a row to the table in `notices/texts.rs`. To use it, call
//! [`Catalogue::for_account`] and then [`Catalogue::format`].

mod leaver_reply;
#[cfg(test)]
mod tests;
mod texts;
mod translation;

use posthouse_directory::{AccountId, Directory, DocumentSpace, NoticeTranslation, Preferences};
use posthouse_documents::MailboxDocuments;
use posthouse_mailbox::shared_store;
use posthouse_store::{MailboxId, Stores};

use crate::template;

pub use leaver_reply::check_leaver_reply;
pub(crate) use leaver_reply::leaver_reply;
pub use texts::Text;
pub use translation::parse_translation;

/// The languages in which all texts are built in.
pub const BUILT_IN_LANGUAGES: [&str; 2] = [ENGLISH, "de"];
const ENGLISH: &str = "en";
/// Maximum length of a language tag. The server does not validate users' preferences.
const MAX_TAG_LEN: usize = 35;

/// The texts for one reader. The default catalogue has the built-in English texts.
#[derive(Clone, Debug, Default)]
pub struct Catalogue {
    /// Language tags in the order of preference, each with its uploaded texts.
    languages: Vec<(String, NoticeTranslation)>,
}

impl Catalogue {
    /// Returns the texts in the language that the user has chosen in webmail, or else in the default
    /// language of the user's domain or of the server. A notice does not wait for an unreachable
    /// mailbox, and is then in the default language.
    pub async fn for_account(directory: &Directory, stores: &Stores, account: AccountId) -> Self {
        let stores = shared_store(stores, MailboxId(account.0));
        let documents = MailboxDocuments::new(directory, &stores, account);
        let stored = documents.load_cached(DocumentSpace::Preferences).await.ok();
        let preferences = stored.and_then(|stored| stored.get(account).ok().flatten());
        Self::for_preferences(directory, account, &preferences.unwrap_or_default())
    }

    /// Like [`Self::for_account`], for a caller that has read the user's preferences.
    pub fn for_preferences(
        directory: &Directory,
        account: AccountId,
        Preferences(preferences): &Preferences,
    ) -> Self {
        let chosen = preferences.get("language").and_then(|language| language.as_str());
        let domain = directory.account(account).map(|account| account.domain);
        let default = domain.and_then(|domain| directory.appearance(domain).language);
        Self::for_languages(directory, chosen.into_iter().chain(default.as_deref()))
    }

    /// Returns the texts for the reader at an email address. External addresses get English, because
    /// the server knows nothing about their language.
    pub async fn for_address(directory: &Directory, stores: &Stores, address: &str) -> Self {
        if let Some(owner) = directory.address_owner(address) {
            return Self::for_account(directory, stores, owner.id).await;
        }
        let domain = address.rsplit_once('@').and_then(|(_, host)| directory.domain_by_name(host));
        let default = domain.and_then(|domain| directory.appearance(domain.id).language);
        Self::for_languages(directory, default.as_deref())
    }

    /// Returns the texts in the first of these languages that is available.
    pub fn for_languages<'t>(
        directory: &Directory,
        tags: impl IntoIterator<Item = &'t str>,
    ) -> Self {
        Self::select(tags, |tag| directory.get(tag.to_owned()).ok().flatten())
    }

    fn select<'t>(
        tags: impl IntoIterator<Item = &'t str>,
        uploaded: impl Fn(&str) -> Option<NoticeTranslation>,
    ) -> Self {
        let load = |tag: &str| {
            let built_in = || BUILT_IN_LANGUAGES.contains(&tag).then(NoticeTranslation::default);
            Some((tag.to_owned(), uploaded(tag).or_else(built_in)?))
        };
        // A regional tag such as `de-ch` falls back to `de` (RFC 4647 §3.4).
        let lookup = |tag: &str| -> Vec<_> {
            let tag = tag.chars().take(MAX_TAG_LEN).collect::<String>().to_lowercase();
            std::iter::successors(Some(tag.as_str()), |tag| Some(tag.rsplit_once('-')?.0))
                .filter_map(load)
                .collect()
        };
        let found = tags.into_iter().map(lookup).find(|found| !found.is_empty());
        Self { languages: found.into_iter().flatten().chain(load(ENGLISH)).collect() }
    }

    /// Returns a text without filling in its placeholders. Its lines are separated by LF.
    pub fn get(&self, text: Text) -> &str {
        let mut candidates = self.languages.iter().filter_map(|(tag, uploaded)| {
            // A text that was uploaded under another release may have other placeholders.
            let is_valid = |own: &&str| translation::check_placeholders(text, own).is_ok();
            let own = uploaded.texts.get(text.key()).map(String::as_str).filter(is_valid);
            own.or_else(|| text.built_in(tag))
        });
        candidates.next().unwrap_or(text.english())
    }

    /// Returns a text with `values` in place of the placeholders that they name.
    pub fn format(&self, text: Text, values: &[(&str, &str)]) -> String {
        let value =
            |name: &str| values.iter().find(|(key, _)| *key == name).map(|(_, value)| *value);
        debug_assert!(template::placeholders(text.english()).all(|name| value(name).is_some()));
        template::fill(self.get(text), value)
    }
}
