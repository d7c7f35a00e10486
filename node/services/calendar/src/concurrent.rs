//! Merges the edit of a client that has not seen an object's latest changes. See
//! `docs/decisions/0048-concurrent-edits.md`.

use std::{ops::Range, sync::Arc};

use bytes::Bytes;
use posthouse_groupware::{
    Calendar, sharing,
    three_way::{self, Merged, Versions},
};
use posthouse_store::{ModSeq, Object, ObjectSelector};

use crate::{CalendarError, CalendarService, CollectionView, NewContent};

/// The maximum number of versions that are tried as the base of one edit.
const MAX_CANDIDATES: usize = 8;

/// What happens to an edit that conflicts with another, or whose base is no longer kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnConflict {
    Refuse,
    Overwrite,
}

/// What the server knows about a client's copy of an object.
#[derive(Clone, Debug, Default)]
pub struct ClientCopy {
    /// The client has been sent the version that was current at this modseq.
    pub modseq: ModSeq,
    /// Whether the client may have an even older version.
    pub may_be_older: bool,
    /// The device ids of the client's writes whose results it has.
    pub own_writes: Range<u64>,
    /// The device ids of the client's writes that were merged with changes that it had not seen.
    pub merged_writes: Range<u64>,
}

impl ClientCopy {
    pub fn at(modseq: ModSeq) -> Self {
        Self { modseq, ..Self::default() }
    }

    /// Returns whether nothing but replies to a meeting has changed an object since this copy.
    pub fn lacks_only_replies(&self, current: &Object) -> bool {
        (current.row.schedule..=current.row.modseq).contains(&self.modseq)
    }

    /// Returns the indexes of the versions that the client may have, newest first.
    fn candidates(&self, history: &[Object]) -> Vec<usize> {
        let mut found = Vec::new();
        let mut schedule = None;
        for (index, version) in history.iter().enumerate().rev() {
            let is_own = is_among(version, &self.own_writes);
            // Versions that differ only in replies are equally good.
            let is_distinct = schedule != Some(version.row.schedule);
            if is_own || (version.row.modseq <= self.modseq && is_distinct) {
                found.push(index);
                schedule = Some(version.row.schedule);
                if is_own || !self.may_be_older || found.len() == MAX_CANDIDATES {
                    break;
                }
            }
        }
        found
    }
}

fn is_among(version: &Object, writes: &Range<u64>) -> bool {
    version.row.changed_by.is_some_and(|device| writes.contains(&device.0))
}

fn text_of(object: &Object) -> Bytes {
    object.content.clone().unwrap_or_default()
}

/// A client's edit, applied to a version from which it may have started.
struct AppliedEdit {
    base: Bytes,
    content: NewContent,
    /// The number of fields that the edit changes.
    changes: usize,
}

impl CalendarService {
    /// Returns `current` with the fields that a client has changed in its copy, or `None` if the
    /// edit is refused as a conflict. `edit` applies the client's request to any version.
    pub async fn merge_edit<E, F>(
        self: &Arc<Self>,
        view: &CollectionView,
        current: &Object,
        copy: &ClientCopy,
        on_conflict: OnConflict,
        mut edit: impl FnMut(Object) -> F,
    ) -> Result<Option<NewContent>, E>
    where
        E: From<CalendarError>,
        F: Future<Output = Result<NewContent, E>>,
    {
        let overwrites = on_conflict == OnConflict::Overwrite;
        let history = self.history(view, current).await?;
        let mut applied = Vec::new();
        let mut failure = None;
        for index in copy.candidates(&history) {
            let versions = history.get(index..).unwrap_or_default();
            let Some(version) = self.rebuild_copy(view, versions, copy).await? else { continue };
            let base = text_of(&version);
            match Box::pin(edit(version.clone())).await {
                Ok(mut content) => {
                    let readdressed = self.readdress_edit(Some(&version), &content.text).await?;
                    content.text = readdressed.unwrap_or(content.text);
                    applied.push(self.measure(view, base, content).await?);
                }
                Err(error) => failure = failure.or(Some(error)),
            }
        }
        if let Some(error) = failure.filter(|_| applied.is_empty() && !overwrites) {
            return Err(error);
        }
        if !overwrites && self.may_conflict(view, &applied, current).await? {
            return Ok(None);
        }
        if let Some(AppliedEdit { base, content, .. }) = unambiguous_edit(applied) {
            let texts = Versions { base, edited: content.text.clone(), current: text_of(current) };
            let merged = self.merge_texts(view, texts).await?;
            if let Some(merged) = merged.filter(|merged| overwrites || !merged.has_conflict) {
                return Ok(Some(NewContent { text: merged.text.into(), ..content }));
            }
        }
        if overwrites { Box::pin(edit(current.clone())).await.map(Some) } else { Ok(None) }
    }

    /// Returns whether the edit conflicts if it was made to an older version that fits it as well as
    /// the newest. The client has then set a field that somebody else may have set unnoticed.
    async fn may_conflict(
        self: &Arc<Self>,
        view: &CollectionView,
        newest_first: &[AppliedEdit],
        current: &Object,
    ) -> Result<bool, CalendarError> {
        let Some((newest, older)) = newest_first.split_first() else { return Ok(false) };
        for AppliedEdit { base, content, .. } in
            older.iter().filter(|it| it.changes == newest.changes)
        {
            let texts = Versions {
                base: base.clone(),
                edited: content.text.clone(),
                current: text_of(current),
            };
            if self.merge_texts(view, texts).await?.is_some_and(|merged| merged.has_conflict) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns the kept versions without their content, followed by `current`.
    async fn history(
        &self,
        view: &CollectionView,
        current: &Object,
    ) -> Result<Vec<Object>, CalendarError> {
        let selector = ObjectSelector::Versions { id: current.row.id, modseq: None };
        let (mut versions, _) = self.fetch_batch(view, (selector, false), String::new()).await?;
        versions.retain(|version| version.row.modseq < current.row.modseq);
        versions.push(current.clone());
        Ok(versions)
    }

    /// Returns a version with its content, unless it has expired or is private to another user.
    async fn load_version(
        &self,
        view: &CollectionView,
        version: &Object,
    ) -> Result<Option<Object>, CalendarError> {
        if view.is_redacted(version) {
            return Ok(None);
        }
        if version.content.is_some() {
            return Ok(Some(version.clone()));
        }
        let modseq = Some(version.row.modseq);
        let selector = ObjectSelector::Versions { id: version.row.id, modseq };
        Ok(self.fetch_batch(view, (selector, true), String::new()).await?.0.pop())
    }

    /// Returns the first of `versions` with the changes that the client itself has made since.
    async fn rebuild_copy(
        self: &Arc<Self>,
        view: &CollectionView,
        versions: &[Object],
        copy: &ClientCopy,
    ) -> Result<Option<Object>, CalendarError> {
        let Some(first) = versions.first() else { return Ok(None) };
        let Some(mut object) = self.load_version(view, first).await? else { return Ok(None) };
        for (before, after) in versions.iter().zip(versions.iter().skip(1)) {
            if !is_among(after, &copy.merged_writes) {
                continue;
            }
            let before = self.load_version(view, before).await?;
            let after = self.load_version(view, after).await?;
            let Some((before, after)) = before.zip(after) else { return Ok(None) };
            let current = text_of(&object);
            let texts = Versions { base: text_of(&before), edited: text_of(&after), current };
            let Some(merged) = self.merge_texts(view, texts).await? else { return Ok(None) };
            object.content = Some(merged.text.into());
        }
        Ok(Some(object))
    }

    /// Returns the version of a meeting before its latest replies, if its participants may have had
    /// other addresses then. A client can save an edit of that version without a conflict.
    pub(crate) async fn version_before_replies(
        &self,
        view: &CollectionView,
        current: Option<&Object>,
    ) -> Result<Option<Object>, CalendarError> {
        let current = current.filter(|object| object.row.schedule < object.row.modseq);
        let Some(current) = current.filter(|_| self.directory.has_former_addresses()) else {
            return Ok(None);
        };
        let history = self.history(view, current).await?;
        match history.iter().find(|version| version.row.schedule == current.row.schedule) {
            Some(version) => self.load_version(view, version).await,
            None => Ok(None),
        }
    }

    async fn measure(
        self: &Arc<Self>,
        view: &CollectionView,
        base: Bytes,
        content: NewContent,
    ) -> Result<AppliedEdit, CalendarError> {
        let texts =
            Versions { base: base.clone(), edited: content.text.clone(), current: base.clone() };
        let changes = self.merge_texts(view, texts).await?.map_or(usize::MAX, |one| one.changes);
        Ok(AppliedEdit { base, content, changes })
    }

    async fn merge_texts(
        self: &Arc<Self>,
        view: &CollectionView,
        texts: Versions<Bytes>,
    ) -> Result<Option<Merged>, CalendarError> {
        let view = view.clone();
        let merge = move |service: &Self| {
            let Versions { base, edited, current } = &texts;
            let texts = Versions { base: &base[..], edited: &edited[..], current: &current[..] };
            Ok::<_, CalendarError>(match view.is_address_book() {
                true => three_way::merge_cards(texts),
                false => service.merge_calendars(&view, texts),
            })
        };
        self.compute(false, merge).await
    }

    fn merge_calendars(&self, view: &CollectionView, texts: Versions<&[u8]>) -> Option<Merged> {
        let zones = self.time_zones(view);
        if view.manages_alarms() {
            return three_way::merge_calendars(texts, &zones, self.now());
        }
        // The viewer was not sent the owner's alarms, so their absence is not a change.
        let base = Calendar::parse(texts.base).ok()?;
        let edited = Calendar::parse(texts.edited).ok()?;
        let edited = sharing::with_owner_alarms(&edited, &base, &zones);
        let texts =
            Versions { base: texts.base, edited: edited.as_slice(), current: texts.current };
        three_way::merge_calendars(texts, &zones, self.now())
    }
}

/// Returns the edit of the newest version, unless the upload is closer to an older one. The client
/// then either has that version or has restored some of its values, and a guess could lose a change.
fn unambiguous_edit(newest_first: Vec<AppliedEdit>) -> Option<AppliedEdit> {
    let mut edits = newest_first.into_iter();
    let newest = edits.next()?;
    edits.all(|older| older.changes >= newest.changes).then_some(newest)
}
