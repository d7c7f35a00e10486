//! The commands that read articles.

use std::time::Duration;

use futures_util::{StreamExt, stream};
use posthouse_mailbox::news::{Article, Newsgroup};
use posthouse_memory::{Share, WORKING};
use posthouse_mime::decode_words;
use posthouse_smtp_proto::dot_stuff;
use posthouse_store::{Item, UidSet};
use tokio::time::timeout;

use super::{ClosedError, Failure, NntpSession, ResponseSink};
use crate::codec::{ArticlePart, HeaderQuery, Selection};

/// The fields of an overview line, as LIST OVERVIEW.FMT names them (RFC 3977 §8.4).
pub(super) const OVERVIEW_FORMAT: [&str; 8] =
    ["Subject:", "From:", "Date:", "Message-ID:", "References:", ":bytes", ":lines", "Xref:full"];
/// The number of characters of a field that XPAT examines.
const MAX_MATCHED_CHARS: usize = 1_000;
const MEMORY_TIMEOUT: Duration = Duration::from_secs(30);

const NO_CURRENT_ARTICLE: &str = "420 no article is selected";

/// The selected articles of one group.
struct Cursor {
    group: Newsgroup,
    /// The items of the current page, in descending order.
    page: Vec<Item>,
    /// The numbers after the current page.
    remaining: UidSet,
}

/// An article with its share of the memory limit.
struct LoadedArticle {
    number: u32,
    article: Article,
    memory: Share,
}

impl<S: ResponseSink> NntpSession<S> {
    async fn open(&mut self, selection: &Selection) -> Result<Cursor, Failure> {
        if let Selection::MessageId(id) = selection {
            let groups = self.readable_groups().await?;
            let found = self.news.find(&groups, id).await?;
            let (group, item) = found.ok_or_else(|| self.not_visible(not_found(selection)))?;
            return Ok(Cursor {
                group: group.clone(),
                page: vec![item],
                remaining: UidSet::default(),
            });
        }
        let group = self.selected_group()?;
        let range = match selection {
            Selection::Numbers(range) => Some((*range.start().max(&1), *range.end())),
            _ => self.current.map(|number| (number, number)),
        };
        let remaining = UidSet(range.into_iter().filter(|(low, high)| low <= high).collect());
        Ok(Cursor { group, page: Vec::new(), remaining })
    }

    /// Reads the next article, skipping those that have been deleted since the page was read.
    async fn read(&mut self, cursor: &mut Cursor) -> Result<Option<LoadedArticle>, Failure> {
        loop {
            if cursor.page.is_empty() {
                cursor.page = self.news.items(&cursor.group, &cursor.remaining).await?;
                let last = cursor.page.last().map_or(u32::MAX, |item| item.uid);
                cursor.remaining = cursor.remaining.minus(&UidSet(vec![(1, last)]));
                cursor.page.reverse();
            }
            let Some(item) = cursor.page.pop() else { return Ok(None) };
            // The stored message, the article and its dot-stuffed form can be in memory together.
            let memory = timeout(MEMORY_TIMEOUT, WORKING.reserve(3 * item.size as usize));
            let Ok(memory) = memory.await else {
                return Err(Failure::Response("403 the server is busy; try again later"));
            };
            if let Some(mut article) = self.news.article(&cursor.group, &item).await? {
                let location = (&cursor.group, &item);
                self.cross_posts.add_xref(&self.news, self.user, location, &mut article).await?;
                return Ok(Some(LoadedArticle { number: item.uid, article, memory }));
            }
        }
    }

    pub(super) async fn send_article(
        &mut self,
        part: ArticlePart,
        selection: &Selection,
    ) -> Result<(), Failure> {
        let mut cursor = self.open(selection).await?;
        let loaded =
            self.read(&mut cursor).await?.ok_or(Failure::Response(not_found(selection)))?;
        // A request by Message-ID reports the number 0 and changes no state (RFC 3977 §6.2.1.2).
        let number = (!matches!(selection, Selection::MessageId(_))).then_some(loaded.number);
        self.current = number.or(self.current);
        let Article { message_id, head, body } = &loaded.article;
        let status = format!("{} {} {message_id}", part as u16, number.unwrap_or(0));
        let texts: Vec<&[u8]> = match part {
            ArticlePart::Whole => vec![head, b"\r\n", body],
            ArticlePart::Head => vec![head],
            ArticlePart::Body => vec![body],
            ArticlePart::Status => return Ok(self.status(&status).await?),
        };
        let stuffed = Vec::from_iter(texts.into_iter().map(|text| Ok(dot_stuff(text).into())));
        drop(loaded.article);
        let mut pieces = posthouse_memory::send(stream::iter(stuffed), loaded.memory);
        self.begin_block(&status).await?;
        while let Some(piece) = pieces.next().await {
            self.sink.write(&piece.map_err(|_| ClosedError)?).await?;
        }
        Ok(self.end_block().await?)
    }

    /// Executes NEXT, or LAST if `forward` is false.
    pub(super) async fn step(&mut self, forward: bool) -> Result<(), Failure> {
        let group = self.selected_group()?;
        let current = self.current.ok_or(Failure::Response(NO_CURRENT_ARTICLE))?;
        let ranges = self.news.numbers(&group).await?.0;
        let number = if forward {
            let range = ranges.iter().find(|(_, high)| *high > current);
            range.ok_or(Failure::Response("421 there is no next article"))?.0.max(current + 1)
        } else {
            let range = ranges.iter().rfind(|(low, _)| *low < current);
            range.ok_or(Failure::Response("422 there is no previous article"))?.1.min(current - 1)
        };
        self.send_article(ArticlePart::Status, &Selection::Numbers(number..=number)).await
    }

    pub(super) async fn send_overview(&mut self, selection: &Selection) -> Result<(), Failure> {
        let by_id = matches!(selection, Selection::MessageId(_));
        let line = |number: u32, article: &Article| {
            let fields = OVERVIEW_FORMAT.map(|entry| overview_field(article, entry));
            Some(format!("{}\t{}", if by_id { 0 } else { number }, fields.join("\t")))
        };
        self.send_lines(selection, "224 overview", false, line).await
    }

    pub(super) async fn send_headers(&mut self, query: &HeaderQuery) -> Result<(), Failure> {
        let HeaderQuery { field, selection, pattern, is_legacy } = query;
        if field.starts_with(':') && !OVERVIEW_FORMAT.contains(&field.as_str()) {
            return Err(Failure::Response("503 this metadata item is not supported"));
        }
        let line = |number: u32, article: &Article| {
            let value = article.field(field);
            let is_match = pattern.as_ref().is_none_or(|pattern| {
                let start: String = value.chars().take(MAX_MATCHED_CHARS).collect();
                pattern.matches(&start) || pattern.matches(&decode_words(&start))
            });
            is_match.then(|| match selection {
                Selection::MessageId(id) if *is_legacy => format!("{id} {value}"),
                Selection::MessageId(_) => format!("0 {value}"),
                _ => format!("{number} {value}"),
            })
        };
        let status = if *is_legacy { "221 fields" } else { "225 fields" };
        let allows_empty = *is_legacy && matches!(selection, Selection::Numbers(_));
        self.send_lines(selection, status, allows_empty, line).await
    }

    /// Sends at most one line for each selected article.
    async fn send_lines(
        &mut self,
        selection: &Selection,
        status: &str,
        allows_empty: bool,
        line: impl Fn(u32, &Article) -> Option<String> + Send,
    ) -> Result<(), Failure> {
        let mut cursor = self.open(selection).await?;
        let mut next = self.read(&mut cursor).await?;
        if next.is_none() && !allows_empty {
            return Err(Failure::Response(not_found(selection)));
        }
        self.begin_block(status).await?;
        while let Some(loaded) = next {
            let text = line(loaded.number, &loaded.article);
            drop(loaded);
            if let Some(text) = text {
                self.block_line(&text).await?;
            }
            next = self.read(&mut cursor).await?;
        }
        Ok(self.end_block().await?)
    }
}

/// Returns the field for an entry of [`OVERVIEW_FORMAT`]. With `:full`, it includes the name.
fn overview_field(article: &Article, entry: &str) -> String {
    let Some(name) = entry.strip_suffix(":full") else {
        return article.field(entry.trim_end_matches(':'));
    };
    let value = article.field(name);
    if value.is_empty() { value } else { format!("{name}: {value}") }
}

fn not_found(selection: &Selection) -> &'static str {
    match selection {
        Selection::Current => NO_CURRENT_ARTICLE,
        Selection::Numbers(_) => "423 no article has such a number",
        Selection::MessageId(_) => "430 no article has this Message-ID",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overview_has_xref_with_its_name_or_an_empty_field() {
        for (head, expected) in
            [("Subject: s\r\nXref: h a:1 b:2\r\n", "Xref: h a:1 b:2"), ("Subject: s\r\n", "")]
        {
            let article = Article { message_id: "<a@b>".into(), head: head.into(), body: vec![] };
            let fields = OVERVIEW_FORMAT.map(|entry| overview_field(&article, entry));
            assert_eq!([&fields[0], &fields[7]], ["s", expected]);
        }
    }
}
