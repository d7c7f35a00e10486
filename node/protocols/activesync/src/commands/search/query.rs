//! Reads the criteria of Search and Find, and runs them against the store.

use posthouse_cluster::Timestamp;
use posthouse_exchange::message::ConversationId;
use posthouse_items::{
    mail::conversation,
    search::{keywords, run_query},
};
use posthouse_mailbox::is_descendant;
use posthouse_store::{EmailFilter, EmailQuery, Flags, Item, QueryStart};

use crate::{
    collection::{Class, MailFolder, MailIds, class_name},
    dates,
    error::{Error, Result},
    items::mail::parse_conversation_id,
    session::Session,
    wbxml::{
        Element,
        tags::{air_sync, email, find, search},
    },
};

const MAX_RESULTS: usize = 100;
pub(super) const MAX_CRITERIA: usize = 64;
/// The id of the root of the folder hierarchy.
pub(super) const ROOT: &str = "0";

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct MailQuery {
    /// The ids of the folders. An empty list selects the user's whole mailbox.
    folders: Vec<String>,
    includes_subfolders: bool,
    /// The client asks only for text messages, which the server does not have.
    is_for_sms: bool,
    filters: Vec<EmailFilter>,
    conversation: Option<ConversationId>,
    start: usize,
    count: usize,
}

/// A part of the result, newest message first.
pub(super) struct Page {
    pub(super) hits: Vec<(MailFolder, Item)>,
    pub(super) start: usize,
    pub(super) total: u64,
}

impl MailQuery {
    /// Reads the `Query` and `Options` elements of either command. An unsupported criterion is an
    /// [`Error::Conversion`].
    pub(super) fn parse(query: &Element, options: Option<&Element>, now: i64) -> Result<Self> {
        let option = |tags: [_; 2]| tags.into_iter().find_map(|tag| options?.child(tag));
        let (start, count) = requested_range(options)?;
        let includes_subfolders = option([search::DeepTraversal, find::DeepTraversal]).is_some();
        let mut parsed = Self { includes_subfolders, start, count, ..Self::default() };
        let criteria = query.child(search::And).unwrap_or(query);
        if criteria.children().len() > MAX_CRITERIA {
            return Err(Error::conversion("too many criteria"));
        }
        criteria.children().iter().try_for_each(|criterion| parsed.add(criterion, now))?;
        let classes: Vec<_> = criteria.all(air_sync::Class).map(Element::as_text).collect();
        if !classes.is_empty() && !classes.contains(&class_name(Class::Email)) {
            parsed.is_for_sms = classes.iter().all(|class| *class == "SMS");
            if !parsed.is_for_sms {
                return Err(Error::conversion("only mail can be searched"));
            }
        }
        Ok(parsed)
    }

    fn add(&mut self, criterion: &Element, now: i64) -> Result<()> {
        match criterion.tag {
            air_sync::Class => {}
            air_sync::CollectionId if criterion.as_text() == ROOT => {}
            air_sync::CollectionId => self.folders.push(criterion.as_text().to_owned()),
            search::FreeText | find::FreeText => {
                let filter = keywords::parse(criterion.as_text(), keywords::Context::for_mail(now));
                self.filters.push(filter.map_err(Error::conversion)?);
            }
            search::ConversationId => self.conversation = Some(parse_conversation_id(criterion)?),
            search::GreaterThan | search::LessThan if criterion.has(email::DateReceived) => {
                let seconds = criterion.text_of(search::Value).and_then(dates::parse);
                let seconds = u64::try_from(seconds.ok_or(Error::Malformed)?).unwrap_or(0);
                let time = Timestamp(seconds.saturating_mul(1000));
                let is_after = criterion.tag == search::GreaterThan;
                self.filters.push(if is_after {
                    EmailFilter::After(time)
                } else {
                    EmailFilter::Before(time)
                });
            }
            _ => return Err(Error::conversion("unsupported criterion")),
        }
        Ok(())
    }

    pub(super) async fn run(&self, session: &Session) -> Result<Page> {
        let folders =
            if self.is_for_sms { Vec::new() } else { self.readable_folders(session).await? };
        let (hits, total) = match self.conversation {
            Some(id) => self.conversation_page(session, &folders, id).await?,
            None => self.filtered_page(session, &folders).await?,
        };
        Ok(Page { hits, start: self.start, total })
    }

    /// Returns the folders to search, all of which are in one mailbox.
    async fn readable_folders(&self, session: &Session) -> Result<Vec<MailFolder>> {
        let Some(first) = self.folders.first() else {
            return Ok(session.own_mail_folders().await?);
        };
        let mut all = session.mail_folders(&session.mail_folder(first).await?.view).await?;
        let name_of =
            |id: &String| Some(all.iter().find(|one| one.id() == *id)?.folder.name.clone());
        let names: Option<Vec<_>> = self.folders.iter().map(name_of).collect();
        let names = names.ok_or_else(|| Error::conversion("the folders are not in one mailbox"))?;
        all.retain(|one| {
            let is_below =
                |name: &str| self.includes_subfolders && is_descendant(&one.folder.name, name);
            names.iter().any(|name| *name == one.folder.name || is_below(name))
        });
        Ok(all)
    }

    /// Lists a conversation. Clients send `FreeText` with it only because the schema requires it.
    async fn conversation_page(
        &self,
        session: &Session,
        folders: &[MailFolder],
        id: ConversationId,
    ) -> Result<(Vec<(MailFolder, Item)>, u64)> {
        let mut hits = Vec::new();
        for folder in folders {
            let items = conversation::find(session, folder, id).await?;
            let visible = items.into_iter().filter(|item| item.flags.system & Flags::DELETED == 0);
            hits.extend(visible.map(|item| (folder.clone(), item)));
        }
        hits.sort_by_key(|(_, item)| std::cmp::Reverse(item.received));
        let total = hits.len() as u64;
        Ok((hits.into_iter().skip(self.start).take(self.count).collect(), total))
    }

    async fn filtered_page(
        &self,
        session: &Session,
        folders: &[MailFolder],
    ) -> Result<(Vec<(MailFolder, Item)>, u64)> {
        let query = EmailQuery {
            filter: EmailFilter::And(self.filters.clone()),
            sort: Vec::new(),
            collapse: false,
            start: QueryStart::Position(self.start.try_into().map_err(|_| Error::Malformed)?),
            limit: self.count as u32,
            total: true,
        };
        Ok(run_query(session, folders, query).await?)
    }
}

/// Returns the position of the first result to return, and the number of results.
pub(super) fn requested_range(options: Option<&Element>) -> Result<(usize, usize)> {
    let range = [search::Range, find::Range].into_iter().find_map(|tag| options?.text_of(tag));
    range.map_or(Some((0, MAX_RESULTS)), parse_range).ok_or(Error::Malformed)
}

/// Parses an inclusive range into its start and the number of results to return.
fn parse_range(text: &str) -> Option<(usize, usize)> {
    let (first, last) = text.trim().split_once('-')?;
    let (first, last): (u32, u32) = (first.parse().ok()?, last.parse().ok()?);
    Some((first as usize, (last.checked_sub(first)? as usize).min(MAX_RESULTS - 1) + 1))
}

#[cfg(test)]
mod tests {
    use posthouse_store::TextField;

    use super::*;

    fn parse(criteria: impl IntoIterator<Item = Element>) -> Result<MailQuery> {
        MailQuery::parse(&search::Query.of([search::And.of(criteria)]), None, 0)
    }

    #[test]
    fn criteria_and_options_are_read() {
        let after = [email::DateReceived.empty(), search::Value.text("1970-01-01T00:01:00.000Z")];
        let query = search::Query.of([search::And.of([
            air_sync::CollectionId.text("7"),
            search::FreeText.text("budget"),
            search::GreaterThan.of(after),
        ])]);
        let options =
            search::Options.of([search::Range.text("20-999"), search::DeepTraversal.empty()]);
        let expected = MailQuery {
            folders: vec!["7".into()],
            includes_subfolders: true,
            filters: vec![
                EmailFilter::FullText(TextField::Text, "budget".into()),
                EmailFilter::After(Timestamp(60_000)),
            ],
            start: 20,
            count: 100,
            ..MailQuery::default()
        };
        assert_eq!(MailQuery::parse(&query, Some(&options), 0), Ok(expected));
        assert_eq!(
            [parse_range("5-4"), parse_range("x"), parse_range("3-3")],
            [None, None, Some((3, 1))]
        );
    }

    #[test]
    fn a_search_for_text_messages_is_not_answered_with_mail() {
        let class = |name| air_sync::Class.text(name);
        assert!(parse([class("SMS")]).unwrap().is_for_sms);
        assert!(!parse([class("SMS"), class("Email")]).unwrap().is_for_sms);
    }

    #[test]
    fn unsupported_criteria_are_refused_instead_of_ignored() {
        for criterion in
            [air_sync::Class.text("Calendar"), search::Or.empty(), search::LessThan.empty()]
        {
            assert!(matches!(parse([criterion]), Err(Error::Conversion(_))));
        }
    }
}
