//! The commands that list and select groups.

use std::ops::RangeInclusive;

use posthouse_mailbox::news::{CrossPosts, Newsgroup, WaterMarks};

use super::{AUTHENTICATION_REQUIRED, Failure, NntpSession, ResponseSink};
use crate::codec::ListKind;

impl<S: ResponseSink> NntpSession<S> {
    /// Returns the groups that the client may read.
    pub(super) async fn readable_groups(&mut self) -> Result<Vec<Newsgroup>, Failure> {
        if self.user.is_none() && !(self.allows_anonymous && self.news.has_anonymous_groups()) {
            return Err(AUTHENTICATION_REQUIRED);
        }
        let groups = self.news.groups(self.user).await?;
        if groups.is_empty() && self.user.is_none() {
            return Err(AUTHENTICATION_REQUIRED);
        }
        Ok(groups)
    }

    /// Returns the failure for something that the client cannot see. An anonymous client is asked
    /// to authenticate whether or not it exists, because most clients log in only when asked.
    pub(super) fn not_visible(&self, response: &'static str) -> Failure {
        if self.user.is_some() { Failure::Response(response) } else { AUTHENTICATION_REQUIRED }
    }

    /// Returns the selected group, unless the client has lost the right to read it.
    pub(super) fn selected_group(&self) -> Result<Newsgroup, Failure> {
        let is_admitted = self.user.is_some() || self.allows_anonymous;
        let is_readable =
            |group: &Newsgroup| is_admitted && self.news.access(self.user, group).is_some();
        let group = self.group.clone().filter(is_readable);
        group.ok_or_else(|| self.not_visible("412 no newsgroup is selected"))
    }

    pub(super) async fn list(&mut self, kind: &ListKind) -> Result<(), Failure> {
        let mut groups = self.readable_groups().await?;
        groups.retain(|group| match kind {
            ListKind::Active(wildmat) | ListKind::Newsgroups(wildmat) => {
                wildmat.as_ref().is_none_or(|wildmat| wildmat.matches(group.name()))
            }
            ListKind::CreatedSince(time) => i128::from(group.record.created) >= i128::from(*time),
        });
        let mut lines = Vec::new();
        for group in &groups {
            lines.push(if matches!(kind, ListKind::Newsgroups(_)) {
                format!("{}\t{}", group.name(), group.folder_path().replace(char::is_control, " "))
            } else {
                let marks =
                    WaterMarks::new(&self.news.numbers(group).await?, group.folder.uid_next);
                let status = if self.news.may_post(self.user, group) { 'y' } else { 'n' };
                format!("{} {} {} {status}", group.name(), marks.high, marks.low)
            });
        }
        let is_new = matches!(kind, ListKind::CreatedSince(_));
        let status = if is_new { "231 new newsgroups" } else { "215 newsgroups" };
        Ok(self.block(status, &lines).await?)
    }

    /// Executes GROUP, or LISTGROUP if `listed` is given.
    pub(super) async fn select_group(
        &mut self,
        name: Option<&str>,
        listed: Option<RangeInclusive<u32>>,
    ) -> Result<(), Failure> {
        let name = match name {
            Some(name) => name.to_owned(),
            None => self.selected_group()?.record.name,
        };
        let group = self.readable_groups().await?.into_iter().find(|group| group.name() == name);
        let group = group.ok_or_else(|| self.not_visible("411 no such newsgroup"))?;
        let numbers = self.news.numbers(&group).await?;
        let WaterMarks { count, low, high } = WaterMarks::new(&numbers, group.folder.uid_next);
        (self.group, self.current) = (Some(group), (count > 0).then_some(low));
        self.cross_posts = CrossPosts::default();
        let status = format!("211 {count} {low} {high} {name}");
        let Some(listed) = listed else { return Ok(self.status(&status).await?) };
        self.begin_block(&status).await?;
        for number in numbers.iter().filter(|number| listed.contains(number)) {
            self.block_line(&number.to_string()).await?;
        }
        Ok(self.end_block().await?)
    }
}
