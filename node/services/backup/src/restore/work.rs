//! Executes a restore job step by step. A preview follows the same steps but only counts.
//!
//! All items are restored to a mailbox before any are removed from it, so an interrupted job leaves
//! extra items, never missing ones.

mod write;

use std::time::Duration;

use posthouse_store::ModSeq;

use super::{
    Counts, Halt, Line, Report, Way, browse,
    compare::{Fate, Here},
    jobs::{Job, Part, Progress, Step},
    live::Live,
    runner::Runner,
    target::{self, Pair, Target},
};
use crate::{Point, Repository, SavedItem, SavedMailbox};

/// The maximum number of items and bytes in a batch. A larger message forms its own batch.
const PORTION: (usize, u64) = (200, 4 << 20);
/// The size of the UID range from which items are removed in one step.
const SPAN: u32 = 1024;
/// The maximum sizes in bytes of a report's lines and of its problems. The report must fit into an
/// ephemeral.
const ROOM: (usize, usize) = (40_000, 20_000);
/// The minimum interval between progress updates for steps that change nothing.
const QUIET: Duration = Duration::from_secs(1);

pub(super) struct Work<'a> {
    runner: &'a Runner,
    job: &'a Job,
    pub(super) is_preview: bool,
    /// The approved preview, or `None` while the preview itself is being computed.
    preview: Option<Report>,
    progress: Progress,
    /// Whether the job was started by another node, or by this node before a restart.
    is_taken_up: bool,
    noted: Duration,
}

/// The mailbox that is being processed.
struct Site<'a> {
    number: u32,
    repository: &'a Repository,
    target: Target<'a>,
    live: Live<'a>,
    mark: ModSeq,
}

fn length(value: &impl serde::Serialize) -> usize {
    serde_json::to_vec(value).map_or(usize::MAX, |bytes| bytes.len())
}

/// Splits items into batches. The result depends only on the restore point, so every node computes
/// the same batches.
fn portions(saved: &[SavedItem]) -> Vec<std::ops::Range<usize>> {
    let (mut all, mut from, mut bytes) = (Vec::new(), 0, 0);
    for (at, one) in saved.iter().enumerate() {
        bytes += u64::from(one.item.size);
        if at > from && (at - from == PORTION.0 || bytes > PORTION.1) {
            all.push(from..at);
            (from, bytes) = (at, u64::from(one.item.size));
        }
    }
    all.extend((from < saved.len()).then_some(from..saved.len()));
    all
}

impl<'a> Work<'a> {
    pub(super) fn new(runner: &'a Runner, job: &'a Job) -> Self {
        let jobs = runner.restores.jobs();
        let (is_preview, progress) =
            (!jobs.has(job.id, Part::Started), jobs.get(job.id, Part::Working));
        let (is_taken_up, noted) = (progress.is_some(), Duration::ZERO);
        let progress = progress.unwrap_or_default();
        let preview = jobs.get(job.id, Part::Preview).filter(|_| !is_preview);
        let mut work = Self { runner, job, is_preview, preview, progress, is_taken_up, noted };
        work.noted = work.now();
        work
    }

    fn now(&self) -> Duration {
        self.runner.restores.directory.environment().clock.monotonic()
    }

    pub(super) fn report(&self) -> Report {
        Report { waiting: None, ..self.progress.report.clone() }
    }

    async fn note(&mut self) -> Result<(), Halt> {
        let part = if self.is_preview { Part::Looking } else { Part::Working };
        self.runner.restores.jobs().put(self.job.id, part, &self.progress).await?;
        self.noted = self.now();
        Ok(())
    }

    /// Records why the job is stalled, if the directory is writable.
    pub(super) async fn wait(&mut self, why: String) {
        self.progress.report.waiting = Some(why.chars().take(400).collect());
        let _ = self.note().await;
    }

    fn problem(&mut self, text: &str) {
        let text: String = text.chars().take(600).collect();
        let report = &mut self.progress.report;
        if report.problems.contains(&text) {
            return;
        }
        if report.more_problems == 0 && length(&report.problems) + length(&text) <= ROOM.1 {
            return report.problems.push(text);
        }
        report.more_problems += 1;
        tracing::warn!(target: "warning", restore = %self.job.id, problem = text, "not restored");
    }

    /// Returns whether the step was completed before the job was resumed.
    fn is_past(&self, step: Step) -> bool {
        self.progress.step.is_some_and(|last| step < last)
    }

    /// Counts a step unless it has already been counted, and saves the progress before the step
    /// runs. Returns the step's counts.
    async fn begin(&mut self, step: Step, counts: Counts) -> Result<Counts, Halt> {
        self.runner.goes_on(self.job.id)?;
        let progress = &mut self.progress;
        if progress.step != Some(step) {
            (progress.step, progress.last) = (Some(step), counts);
            progress.report.counts = progress.report.counts.plus(counts);
        }
        let has_waited = progress.report.waiting.take().is_some();
        if has_waited || counts.is_work() && !self.is_preview || self.now() >= self.noted + QUIET {
            self.note().await?;
        }
        Ok(self.progress.last)
    }

    /// Corrects the counts of the current step after a permanent failure. `done` is the part that
    /// succeeded.
    fn settle(&mut self, outcome: Result<(), Halt>, done: Counts) -> Result<(), Halt> {
        if let Err(Halt::Folder(_) | Halt::Mailbox(_)) = outcome {
            let progress = &mut self.progress;
            let kept = Counts { same: progress.last.same, lost: progress.last.lost, ..done };
            progress.report.counts = progress.report.counts.minus(progress.last).plus(kept);
            progress.last = kept;
        }
        outcome
    }

    /// Runs the job from its saved progress to the end.
    pub(super) async fn all(
        &mut self,
        repository: &Repository,
        point: &Point,
    ) -> Result<Report, Halt> {
        if self.is_preview {
            self.progress = Progress::default();
            if !point.info.complete && self.job.order.way == Way::Replace {
                self.problem("this restore point is not whole: a mailbox that could not be read then is in it as it was earlier");
            }
        }
        let mailboxes = target::mailboxes(point, &self.job.order);
        let marks = self.marks(&mailboxes).await?;
        self.progress.report.mailboxes = mailboxes.len() as u32;
        for (number, (saved, mark)) in (0..).zip(mailboxes.into_iter().zip(marks)) {
            if number < self.progress.report.done {
                continue;
            }
            match self.mailbox(repository, (number, saved), mark).await {
                Err(Halt::Folder(why) | Halt::Mailbox(why)) => {
                    self.problem(&format!("{}: {why}", browse::called(saved)));
                }
                other => other?,
            }
            self.progress.report.done = number + 1;
        }
        Ok(self.report())
    }

    /// Returns the watermarks of all mailboxes. They are taken before the first mailbox is
    /// previewed, and reused for the restore.
    async fn marks(&self, mailboxes: &[&SavedMailbox]) -> Result<Vec<Option<ModSeq>>, Halt> {
        let (restores, id) = (&self.runner.restores, self.job.id);
        let mut marks = restores.jobs().marks(id);
        if marks.len() < mailboxes.len() {
            for saved in mailboxes.iter().skip(marks.len()) {
                self.runner.goes_on(id)?;
                let live = Live::new(&restores.stores, self.job.order.to.unwrap_or(saved.id.0));
                marks.push(match live.mark().await {
                    Err(Halt::Mailbox(_)) => None,
                    mark => Some(mark?),
                });
            }
            restores.jobs().note_marks(id, &marks).await?;
        }
        Ok(marks)
    }

    async fn mailbox(
        &mut self,
        repository: &Repository,
        (number, saved): (u32, &SavedMailbox),
        mark: Option<ModSeq>,
    ) -> Result<(), Halt> {
        let (runner, job) = (self.runner, self.job);
        let target = Target::of(&runner.restores.directory, &job.order, job.at, saved);
        let target = target.map_err(Halt::Mailbox)?;
        let absent =
            || Halt::Mailbox("the mailbox was not there for the preview: ask for a new one".into());
        let mark = mark.ok_or_else(absent)?;
        let _turn = match runner.turn(target.mailbox).filter(|_| !self.is_preview) {
            Some(turn) => Some(turn.lock().await),
            None => None,
        };
        let live = Live::new(&runner.restores.stores, target.mailbox);
        let site = Site { number, repository, target, live, mark };
        let before = self.progress.report.counts;
        if saved.print.is_none() {
            let whose = browse::called(saved);
            self.problem(&format!("{whose}: not all of the mailbox could be read for this backup"));
        }
        let mut pairs = site.target.pairs(repository, &site.live).await?;
        for (folder, pair) in (0..).zip(pairs.iter().filter(|pair| pair.saved.is_some())) {
            if !self.is_past((number, false, folder, u32::MAX)) {
                let before = self.progress.report.counts;
                let brought = self.bring(&site, pair, folder).await;
                if matches!(brought, Err(Halt::Folder(_))) {
                    self.progress.spared = Some(number);
                }
                self.close(&site, pair, before, brought)?;
            }
        }
        // An item that failed to restore may have been moved to another folder, where it would look
        // like an item added after the backup.
        let is_spared = saved.print.is_none() || self.progress.spared == Some(number);
        if site.target.removes() && is_spared {
            let whose = browse::called(saved);
            self.problem(&format!(
                "{whose}: nothing goes to the bin, as not all comes back. Try another restore point"
            ));
        } else if site.target.removes() {
            let id = |pair: &Pair| pair.here.as_ref().map(|here| here.id.0);
            pairs.sort_by_key(id);
            for pair in &pairs {
                let Some(folder) = id(pair) else { continue };
                if !self.is_past((number, true, folder, u32::MAX)) {
                    let before = self.progress.report.counts;
                    let cleared = self.clear(&site, pair, folder).await;
                    self.close(&site, pair, before, cleared)?;
                }
            }
        }
        if self.is_preview {
            let coming = self.progress.report.counts.minus(before);
            return site.live.lacks_room(&coming).await?.map(Halt::Mailbox).map_or(Ok(()), Err);
        }
        Ok(())
    }

    /// Finishes a folder. An error in it does not stop the other folders, and a preview gets a line
    /// for it.
    fn close(
        &mut self,
        site: &Site<'_>,
        pair: &Pair,
        before: Counts,
        outcome: Result<(), Halt>,
    ) -> Result<(), Halt> {
        let (mailbox, address) = (site.target.saved.id.0, &site.target.address);
        match outcome {
            Err(Halt::Folder(why)) => self.problem(&format!("{address}, {}: {why}", pair.name)),
            other => other?,
        }
        let report = &mut self.progress.report;
        let counts = report.counts.minus(before);
        if !self.is_preview || !counts.is_work() {
            return Ok(());
        }
        let is_it = |line: &&mut Line| line.mailbox == mailbox && line.path == pair.path;
        if let Some(line) = report.lines.iter_mut().find(is_it) {
            line.counts = line.counts.plus(counts);
            return Ok(());
        }
        let (path, name) = (pair.path.clone(), pair.name.clone());
        let line = Line { mailbox, address: address.clone(), path, name, kind: pair.kind, counts };
        match report.more_lines == 0 && length(&report.lines) + length(&line) <= ROOM.0 {
            true => report.lines.push(line),
            false => report.more_lines += 1,
        }
        Ok(())
    }

    /// Creates a folder if necessary and restores its items.
    async fn bring(&mut self, site: &Site<'_>, pair: &Pair, folder: u64) -> Result<(), Halt> {
        let both = site.target.compare(site.repository, &site.live, pair, site.mark).await?;
        let (first, mut id) =
            ((site.number, false, folder, 0), pair.here.as_ref().map(|one| one.id));
        if !self.is_past(first) {
            let counts = Counts { folders: u64::from(id.is_none()), ..Counts::default() };
            // This is repeated even if the folder exists by now, because a node may have crashed
            // before subscribing it.
            if self.begin(first, counts).await?.folders > 0 && !self.is_preview {
                let made = write::make(site, pair, self.job.order.way).await;
                self.settle(made.map(|made| id = Some(made)), Counts::default())?;
            }
        }
        let names = write::names(&both.here);
        for (portion, range) in (1..).zip(portions(&both.saved)) {
            let step = (site.number, false, folder, portion);
            if self.is_past(step) {
                continue;
            }
            let items = both.saved.iter().zip(&both.fates).skip(range.start).take(range.len());
            let mut todo: Vec<_> = items
                .filter_map(|(saved, fate)| match fate {
                    Fate::Same => None,
                    Fate::Add => Some((saved, None)),
                    Fate::Change(at) => Some((saved, both.here.get(*at))),
                })
                .map(|(saved, here)| write::Todo { saved, here, bytes: None })
                .collect();
            let mut counts =
                Counts { same: (range.len() - todo.len()) as u64, ..Counts::default() };
            if !self.is_preview {
                for lost in write::fetch(site, &mut todo).await? {
                    counts.lost += 1;
                    let SavedItem { subject, from, item, .. } = lost;
                    let from =
                        if from.is_empty() { String::new() } else { format!(" from {from}") };
                    self.problem(&format!(
                        "{}, {}: number {} (\"{subject}\"{from}) is damaged in this backup. Try another restore point",
                        site.target.address, pair.name, item.uid
                    ));
                }
            }
            self.begin(step, todo.iter().map(write::Todo::counts).fold(counts, Counts::plus))
                .await?;
            if self.is_preview || todo.is_empty() {
                continue;
            }
            let id = id.ok_or_else(|| Halt::Folder("somebody has removed it meanwhile".into()))?;
            let (began, mut done) = (self.now(), Counts::default());
            let put = write::Put { site, pair, folder: id, names: &names };
            let outcome = put.all(self.job.id, step, todo, self.runner, &mut done).await;
            self.settle(outcome, done)?;
            if !self.is_taken_up {
                posthouse_cluster::failpoint::hit("restore-portion");
            }
            // Pausing leaves store capacity for interactive users.
            let clock = &self.runner.restores.directory.environment().clock;
            clock.sleep(self.now().saturating_sub(began) / 4).await;
        }
        Ok(())
    }

    /// Moves the items that are absent from the saved folder to recoverable items. The folder
    /// itself is kept because mail may be on its way into it.
    async fn clear(&mut self, site: &Site<'_>, pair: &Pair, folder: u64) -> Result<(), Halt> {
        let both = site.target.compare(site.repository, &site.live, pair, site.mark).await?;
        let extra: Vec<&Here> = both.extra().collect();
        // Renaming a folder does not change the modseqs of its items, so the watermark does not
        // protect them.
        let line = (site.target.saved.id.0, pair.path.as_str());
        if self.preview.as_ref().is_some_and(|preview| !preview.lets_go(line, extra.len())) {
            let why = "it has more for the bin than the preview showed, so nothing goes there. Ask for a new preview";
            return Err(Halt::Folder(why.into()));
        }
        let spans: Vec<_> =
            extra.chunk_by(|one, other| one.uid / SPAN == other.uid / SPAN).collect();
        for items in spans {
            let step = (site.number, true, folder, items.first().map_or(0, |one| one.uid / SPAN));
            if self.is_past(step) {
                continue;
            }
            self.begin(step, Counts { removed: items.len() as u64, ..Counts::default() }).await?;
            if !self.is_preview {
                let outcome = write::remove(site, posthouse_store::FolderId(folder), items).await;
                self.settle(outcome, Counts::default())?;
            }
        }
        Ok(())
    }
}
