//! Granular restore into the running cluster: a message, a folder, a calendar, a mailbox, or all
//! mailboxes of a domain.
//!
//! A restore is a job stored in the directory. It begins as a preview and changes nothing until an
//! administrator starts it. The leader of the domain group performs both phases ([`run`]) by
//! comparing the restore point with the current data, so any other node can resume the job.

pub mod browse;
mod compare;
mod jobs;
mod live;
mod runner;
mod target;
#[cfg(test)]
mod tests;
mod views;
mod work;

use posthouse_directory::{Actor, Change, Directory};
use posthouse_store::Stores;
use uuid::Uuid;

use self::{
    compare::Fate,
    jobs::{Job, Jobs, Part},
    live::Live,
    target::Target,
};
pub use self::{
    runner::run,
    views::{
        ChangeList, ChangeView, Counts, Deed, FolderKind, Line, Order, Report, RestoreView, State,
        Way,
    },
};
use crate::{BackupError, Plans, Result};

/// The maximum number of restores that may be queued or running.
const MAX_OPEN: usize = 50;
/// The maximum number of individually selected items in a request.
const MAX_ITEMS: usize = 1000;

/// The reason why a restore cannot proceed.
#[derive(Debug)]
enum Halt {
    /// The job was cancelled, or this node lost the leadership.
    Leave,
    /// A temporary failure, which is retried.
    Later(String),
    /// The current folder cannot be restored.
    Folder(String),
    /// The current mailbox cannot be restored.
    Mailbox(String),
}

impl From<BackupError> for Halt {
    fn from(error: BackupError) -> Self {
        match error {
            BackupError::Lost(_) | BackupError::Newer => Self::Folder(error.to_string()),
            error => Self::Later(error.to_string()),
        }
    }
}

impl From<Halt> for BackupError {
    fn from(halt: Halt) -> Self {
        match halt {
            Halt::Leave => Self::Stopped,
            Halt::Later(text) => Self::Unavailable(text),
            Halt::Folder(text) | Halt::Mailbox(text) => invalid("mailbox", text),
        }
    }
}

fn invalid(field: &'static str, text: impl Into<String>) -> BackupError {
    BackupError::Invalid(field, text.into())
}

/// Manages the cluster's restore jobs from any node.
#[derive(Clone)]
pub struct Restores {
    directory: Directory,
    stores: Stores,
    plans: Plans,
}

impl Restores {
    /// Creates the service without performing any I/O.
    pub fn new(directory: Directory, stores: Stores, plans: Plans) -> Self {
        Self { directory, stores, plans }
    }

    fn jobs(&self) -> Jobs<'_> {
        Jobs(&self.directory)
    }

    fn job(&self, id: Uuid) -> Result<Job> {
        self.jobs().job(id).ok_or(BackupError::NoSuch("restore"))
    }

    /// Returns the restores of the last 30 days, newest first, without the per-folder lines of
    /// their previews.
    pub fn list(&self) -> Vec<RestoreView> {
        let mut all: Vec<_> = self.jobs().all().iter().map(|job| self.jobs().view(job)).collect();
        all.iter_mut().filter_map(|one| one.preview.as_mut()).for_each(|one| one.lines.clear());
        all.sort_by_key(|one| std::cmp::Reverse(one.asked));
        all
    }

    pub fn get(&self, id: Uuid) -> Result<RestoreView> {
        Ok(self.jobs().view(&self.job(id)?))
    }

    /// Creates a restore job and queues its preview. No mailbox is changed.
    pub async fn prepare(&self, by: Actor, order: Order) -> Result<RestoreView> {
        check(&order)?;
        let jobs = self.jobs();
        if jobs.all().iter().filter(|job| jobs.state(job.id).is_open()).count() >= MAX_OPEN {
            let text = format!("{MAX_OPEN} restores are under way: wait for one, or cancel one");
            return Err(BackupError::Unavailable(text));
        }
        let repository = self.plans.repository(order.plan)?;
        let point = repository.point(order.point).await?;
        let mailboxes = target::mailboxes(&point, &order);
        let what = match (&order.domain, mailboxes.first()) {
            (Some(_), None) => return Err(BackupError::NoSuch("domain in this restore point")),
            (None, None) => return Err(BackupError::NoSuch("mailbox in this restore point")),
            (Some(domain), _) => format!("all mailboxes of {domain}"),
            (None, Some(saved)) => {
                let target = Target::of(&self.directory, &order, point.info.at, saved);
                let target = target.map_err(|text| invalid("to", text))?;
                target.describe(&repository).await?
            }
        };
        let env = self.directory.environment();
        let (id, asked) = (Uuid::from_u128(env.random.u128()), env.clock.now());
        let cluster = self.directory.cluster_id();
        let job = Job { id, order, at: point.info.at, asked, what, cluster };
        let text = format!("asked for a preview of restoring {}", job.shown());
        jobs.put_audited(id, Part::Job, &job, (by, text)).await?;
        self.get(id)
    }

    /// Starts a previewed restore. Items that were added or changed since the preview are left
    /// alone.
    pub async fn start(&self, by: Actor, id: Uuid) -> Result<RestoreView> {
        let job = self.job(id)?;
        let view = self.jobs().view(&job);
        match view.state {
            State::Ready => {}
            // The response was lost, or two clients sent the request.
            State::Running | State::Done | State::Incomplete => return Ok(view),
            State::Previewing => {
                return Err(invalid("id", "the preview is not ready: wait for it"));
            }
            State::Failed | State::Cancelled => {
                return Err(invalid("id", "this restore is over: ask for a new preview"));
            }
        }
        if let (Some(mailbox), Some(preview)) = (job.order.to.or(job.order.mailbox), &view.preview)
        {
            let live = Live::new(&self.stores, mailbox);
            if let Some(text) = live.lacks_room(&preview.counts).await? {
                return Err(invalid("to", text));
            }
        }
        let text = format!("began to restore {}", job.shown());
        self.jobs().put_audited(id, Part::Job, &job, (by.clone(), text)).await?;
        self.jobs().put_once(id, Part::Started, &by).await?;
        self.get(id)
    }

    /// Cancels a restore. Items that have already been restored are kept.
    pub async fn cancel(&self, by: Actor, id: Uuid) -> Result<RestoreView> {
        let job = self.job(id)?;
        let state = self.jobs().state(id);
        if state.is_open() || state == State::Ready {
            let text = format!("cancelled restoring {}", job.shown());
            self.jobs().put_audited(id, Part::Cancelled, &true, (by, text)).await?;
        }
        self.get(id)
    }

    /// Lists the item-level changes that a restore would now make in the folder of one
    /// [`PreviewLine`].
    pub async fn changes(
        &self,
        by: Actor,
        id: Uuid,
        (mailbox, path): (Uuid, &str),
        (offset, limit): (usize, usize),
    ) -> Result<ChangeList> {
        let job = self.job(id)?;
        let repository = self.plans.repository(job.order.plan)?;
        let point = repository.point(job.order.point).await?;
        let mailboxes = target::mailboxes(&point, &job.order);
        let found =
            mailboxes.iter().zip(self.jobs().marks(id)).find(|(one, _)| one.id.0 == mailbox);
        let Some((saved, Some(mark))) = found else { return Err(BackupError::NoSuch("mailbox")) };
        let target = Target::of(&self.directory, &job.order, job.at, saved);
        let target = target.map_err(|text| invalid("to", text))?;
        let (from, to) = (browse::called(saved), &target.address);
        let text = format!(
            "looked at senders and subjects of {from} in the preview of a restore for {to}"
        );
        self.directory.change(by, Change::Audit(text)).await.map_err(BackupError::unavailable)?;
        let live = Live::new(&self.stores, target.mailbox);
        let pairs = target.pairs(&repository, &live).await?;
        let pair = pairs.iter().find(|pair| pair.path == path);
        let both = pair.ok_or(BackupError::NoSuch("folder"))?;
        let both = target.compare(&repository, &live, both, mark).await?;

        let deeds = both.fates.iter().zip(&both.saved).filter_map(|(fate, saved)| match fate {
            Fate::Same => None,
            Fate::Add => Some((Deed::Add, saved)),
            Fate::Change(_) => Some((Deed::Change, saved)),
        });
        let brought = deeds.clone().count();
        let view = |(deed, saved)| ChangeView { deed, item: browse::ItemView::of(saved) };
        let mut items: Vec<_> = deeds.skip(offset).take(limit).map(view).collect();
        let (preview, extra) = (self.jobs().get(id, Part::Preview), both.extra().count());
        let goes = preview.is_none_or(|preview: Report| preview.lets_go((mailbox, path), extra));
        let going = if goes { extra } else { 0 };
        let extra = both.extra().take(going).skip(offset.saturating_sub(brought));
        for here in extra.take(limit - items.len()).collect::<Vec<_>>() {
            items.push(ChangeView { deed: Deed::Remove, item: live.describe(here).await? });
        }
        Ok(ChangeList { items, total: brought + going })
    }
}

/// Returns the restore points of a plan that a preview or restore is reading.
pub(crate) fn points_in_use(directory: &Directory, plan: Uuid) -> Vec<u64> {
    let jobs = Jobs(directory);
    let open = jobs.all().into_iter().filter(|job| job.order.plan == plan && jobs.is_open(job.id));
    open.map(|job| job.order.point).collect()
}

/// Performs the checks on a request that do not depend on the restore point.
fn check(order: &Order) -> Result<()> {
    let need = |holds: bool, field, text: &str| holds.then_some(()).ok_or(invalid(field, text));
    let Order { domain, mailbox, folder, items, to, under, .. } = order;
    need(domain.is_some() != mailbox.is_some(), "mailbox", "name either a mailbox or a domain")?;
    need(mailbox.is_some() || folder.is_none(), "folder", "a folder needs its mailbox")?;
    need(mailbox.is_some() || to.is_none(), "to", "only one mailbox can go to somebody else")?;
    need(folder.is_some() || items.is_empty(), "items", "messages need their folder")?;
    let many = format!("name at most {MAX_ITEMS} messages, or take the whole folder");
    need(items.len() <= MAX_ITEMS, "items", &many)?;
    need(under.is_none() || order.way == Way::Beside, "under", "it is only for restoring beside")?;
    let is_name = |name: &String| {
        (1..=200).contains(&name.len()) && !name.chars().any(|c| c == '/' || c.is_control())
    };
    need(under.as_ref().is_none_or(is_name), "under", "a name has 1 to 200 bytes, and no /")
}
