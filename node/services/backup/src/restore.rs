//! Granular restore into the running cluster: a message, a folder, a calendar, a mailbox, or all
//! mailboxes of a domain.
//!
//! A restore is a job stored in the directory. It begins as a preview and changes nothing until an
//! administrator starts it. The leader of the domain group performs both phases ([`run`]) by
//! comparing the restore point with the current data, so any other node can resume the job.

pub mod browse;
mod compare;
pub mod deleted_groups;
pub mod diverged;
mod execution;
mod folder_kind;
mod jobs;
mod live;
mod runner;
mod saved_directory;
mod settings;
mod target;
#[cfg(test)]
mod tests;
mod views;
mod worker;

use posthouse_directory::{Actor, Change, Directory};
use posthouse_store::Stores;
use uuid::Uuid;

use self::{
    compare::ItemAction,
    jobs::{JobRecord, JobStore, RestoreJob},
    live::LiveMailbox,
    target::RestoreTarget,
};
pub use self::{
    folder_kind::FolderKind,
    runner::run,
    views::{
        PreviewLine, RestoreAction, RestoreChangePage, RestoreChangeView, RestoreCounts,
        RestoreMode, RestoreReport, RestoreRequest, RestoreState, RestoreView,
    },
};
use crate::{BackupError, BackupPlans, Result};

/// The folder in the data directory for temporary files. It is emptied at each start.
pub const SCRATCH_FOLDER: &str = "restore-scratch";
/// The maximum number of restores that may be queued or running.
const MAX_ACTIVE_JOBS: usize = 50;
/// The maximum number of individually selected items in a request.
const MAX_ITEMS: usize = 1000;

/// The reason why a restore cannot proceed.
#[derive(Debug)]
enum RestoreError {
    /// The job was cancelled, or this node lost the leadership.
    Aborted,
    /// A temporary failure, which is retried.
    Transient(String),
    /// The current folder cannot be restored.
    Folder(String),
    /// The current mailbox cannot be restored.
    Mailbox(String),
}

impl From<BackupError> for RestoreError {
    fn from(error: BackupError) -> Self {
        match error {
            BackupError::MissingOrDamaged(_) | BackupError::NewerFormat => {
                Self::Folder(error.to_string())
            }
            error => Self::Transient(error.to_string()),
        }
    }
}

impl From<RestoreError> for BackupError {
    fn from(error: RestoreError) -> Self {
        match error {
            RestoreError::Aborted => Self::Stopped,
            RestoreError::Transient(text) => Self::Unavailable(text),
            RestoreError::Folder(text) | RestoreError::Mailbox(text) => invalid("mailbox", text),
        }
    }
}

fn invalid(field: &'static str, text: impl Into<String>) -> BackupError {
    BackupError::Invalid(field, text.into())
}

/// Manages the cluster's restore jobs from any node.
#[derive(Clone)]
pub struct RestoreService {
    directory: Directory,
    stores: Stores,
    plans: BackupPlans,
}

impl RestoreService {
    /// Creates the service without performing any I/O.
    pub fn new(directory: Directory, stores: Stores, plans: BackupPlans) -> Self {
        Self { directory, stores, plans }
    }

    fn jobs(&self) -> JobStore<'_> {
        JobStore(&self.directory)
    }

    fn job(&self, id: Uuid) -> Result<RestoreJob> {
        self.jobs().job(id).ok_or(BackupError::NotFound("restore"))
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
    pub async fn prepare(&self, by: Actor, request: RestoreRequest) -> Result<RestoreView> {
        validate(&request)?;
        let jobs = self.jobs();
        if jobs.all().iter().filter(|job| jobs.state(job.id).is_active()).count() >= MAX_ACTIVE_JOBS
        {
            let text = format!(
                "{MAX_ACTIVE_JOBS} restores are already running: wait for one to finish, or \
                 cancel one"
            );
            return Err(BackupError::Unavailable(text));
        }
        let repository = self.plans.repository(request.plan)?;
        let point = repository.point(request.point).await?;
        let domain =
            request.domain.map(|name| target::saved_domain_name(&self.directory, &point, name));
        let request = RestoreRequest { domain, ..request };
        let mailboxes = target::mailboxes(&point, &request);
        let what = match (&request.domain, mailboxes.first()) {
            (Some(_), None) => return Err(BackupError::NotFound("domain in this restore point")),
            (None, None) => return Err(BackupError::NotFound("mailbox in this restore point")),
            (Some(domain), _) => format!("all mailboxes of {domain}"),
            (None, Some(saved)) => {
                let target = RestoreTarget::new(&self.directory, &request, point.info.at, saved);
                let target = target.map_err(|text| invalid("to", text))?;
                target.describe(&repository).await?
            }
        };
        let env = self.directory.environment();
        let (id, requested_at) = (Uuid::from_u128(env.random.u128()), env.clock.now());
        let cluster = self.directory.cluster_id();
        let job = RestoreJob {
            id,
            order: request,
            at: point.info.at,
            asked: requested_at,
            what,
            cluster,
        };
        let text = format!("requested a preview of restoring {}", job.describe());
        jobs.put_audited(id, JobRecord::Job, &job, (by, text)).await?;
        self.get(id)
    }

    /// Starts a previewed restore. Items that were added or changed since the preview are left
    /// alone.
    pub async fn start(&self, by: Actor, id: Uuid) -> Result<RestoreView> {
        let job = self.job(id)?;
        let view = self.jobs().view(&job);
        match view.state {
            RestoreState::Ready => {}
            // The restore has already been started, because a response was lost or two clients sent
            // the request. The repeated request succeeds without any effect.
            RestoreState::Running | RestoreState::Done | RestoreState::Incomplete => {
                return Ok(view);
            }
            RestoreState::Previewing => {
                return Err(invalid("id", "the preview is not ready yet: wait for it to finish"));
            }
            RestoreState::Failed | RestoreState::Cancelled => {
                return Err(invalid(
                    "id",
                    "this restore has failed or was cancelled: request a new preview",
                ));
            }
        }
        if let (Some(mailbox), Some(preview)) = (job.order.to.or(job.order.mailbox), &view.preview)
        {
            let live = LiveMailbox::new(&self.stores, mailbox);
            if let Some(text) = live.check_quota(&preview.counts).await? {
                return Err(invalid("to", text));
            }
        }
        let text = format!("started restoring {}", job.describe());
        self.jobs().put_audited(id, JobRecord::Job, &job, (by.clone(), text)).await?;
        self.jobs().put_once(id, JobRecord::Started, &by).await?;
        self.get(id)
    }

    /// Cancels a restore. Items that have already been restored are kept.
    pub async fn cancel(&self, by: Actor, id: Uuid) -> Result<RestoreView> {
        let job = self.job(id)?;
        let state = self.jobs().state(id);
        if state.is_active() || state == RestoreState::Ready {
            let text = format!("cancelled restoring {}", job.describe());
            self.jobs().put_audited(id, JobRecord::Cancelled, &true, (by, text)).await?;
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
    ) -> Result<RestoreChangePage> {
        let job = self.job(id)?;
        let repository = self.plans.repository(job.order.plan)?;
        let point = repository.point(job.order.point).await?;
        let mailboxes = target::mailboxes(&point, &job.order);
        let found =
            mailboxes.iter().zip(self.jobs().watermarks(id)).find(|(one, _)| one.id.0 == mailbox);
        let Some((saved, Some(mark))) = found else { return Err(BackupError::NotFound("mailbox")) };
        let target = RestoreTarget::new(&self.directory, &job.order, job.at, saved);
        let target = target.map_err(|text| invalid("to", text))?;
        let (from, to) = (browse::mailbox_label(saved), &target.address);
        let text =
            format!("viewed senders and subjects of {from} in the preview of a restore to {to}");
        self.directory.change(by, Change::Audit(text)).await.map_err(BackupError::unavailable)?;
        let live = LiveMailbox::new(&self.stores, target.mailbox);
        let pairs = target.pairs(&repository, &live).await?;
        let pair = pairs.iter().find(|pair| pair.path == path);
        let diff = pair.ok_or(BackupError::NotFound("folder"))?;
        let diff = target.compare(&repository, &live, diff, mark).await?;

        let actions = diff.actions.iter().zip(&diff.saved).filter_map(|(fate, saved)| match fate {
            ItemAction::Same => None,
            ItemAction::Add => Some((RestoreAction::Add, saved)),
            ItemAction::Change(_) => Some((RestoreAction::Change, saved)),
        });
        let restored = actions.clone().count();
        let view = |(action, saved)| RestoreChangeView {
            action,
            item: browse::SavedItemView::from_saved(saved),
        };
        let mut items: Vec<_> = actions.skip(offset).take(limit).map(view).collect();
        let (preview, extra) = (self.jobs().get(id, JobRecord::Preview), diff.extra().count());
        let may_remove = preview
            .is_none_or(|preview: RestoreReport| preview.allows_removal((mailbox, path), extra));
        let removed = if may_remove { extra } else { 0 };
        let extra = diff.extra().take(removed).skip(offset.saturating_sub(restored));
        for item in extra.take(limit - items.len()).collect::<Vec<_>>() {
            items.push(RestoreChangeView {
                action: RestoreAction::Remove,
                item: live.describe(item).await?,
            });
        }
        Ok(RestoreChangePage { items, total: restored + removed })
    }
}

/// Returns the restore points of a plan that a preview or restore is reading.
pub(crate) fn points_in_use(directory: &Directory, plan: Uuid) -> Vec<u64> {
    let jobs = JobStore(directory);
    let active =
        jobs.all().into_iter().filter(|job| job.order.plan == plan && jobs.is_active(job.id));
    active.map(|job| job.order.point).collect()
}

/// Performs the checks on a request that do not depend on the restore point.
fn validate(request: &RestoreRequest) -> Result<()> {
    let require =
        |condition: bool, field, text: &str| condition.then_some(()).ok_or(invalid(field, text));
    let RestoreRequest { domain, mailbox, folder, items, to, under, .. } = request;
    require(
        domain.is_some() != mailbox.is_some(),
        "mailbox",
        "specify either a mailbox or a domain",
    )?;
    require(
        mailbox.is_some() || folder.is_none(),
        "folder",
        "a folder can be specified only together with a mailbox",
    )?;
    require(
        mailbox.is_some() || to.is_none(),
        "to",
        "only a single mailbox can be restored to another user",
    )?;
    require(
        folder.is_some() || items.is_empty(),
        "items",
        "messages can be specified only together with their folder",
    )?;
    let many = format!("select at most {MAX_ITEMS} messages, or restore the whole folder");
    require(items.len() <= MAX_ITEMS, "items", &many)?;
    require(
        under.is_none() || request.way == RestoreMode::Beside,
        "under",
        "a folder name can be specified only when restoring into a separate folder",
    )?;
    let is_valid_name = |name: &String| {
        (1..=200).contains(&name.len()) && !name.chars().any(|c| c == '/' || c.is_control())
    };
    require(
        under.as_ref().is_none_or(is_valid_name),
        "under",
        "the folder name must have 1 to 200 bytes and must not contain /",
    )
}
