//! Carries out the actions of a script, and reports what happened.

use posthouse_filter::rules::{FileIntoTarget, SieveAction, SieveResult};
use posthouse_store::{DeliveryFolder, FolderDelivery, FolderUse};

use super::{
    IncomingMessage,
    environment::{SieveEnvironment, log_warnings},
    folders::parse_flags,
};
use crate::{mail_flow::may_answer, notices::Text, queue::QueueContext, tracking::EventKind};

const JUNK: DeliveryFolder = DeliveryFolder::SpecialUse(FolderUse::Junk);
const OWNER_HAS_LEFT: &str = "the account is disabled or expired";

pub(super) struct ActionRunner<'a> {
    context: &'a QueueContext,
    incoming: &'a IncomingMessage<'a>,
    /// The primary address of the mailbox owner.
    primary: &'a str,
    default_folder: DeliveryFolder,
    environment: SieveEnvironment,
    placements: Vec<FolderDelivery>,
    /// What the rules did, as phrases for message tracking.
    done: Vec<String>,
    /// The actions that could not be carried out.
    warnings: Vec<String>,
}

impl<'a> ActionRunner<'a> {
    pub(super) fn new(
        context: &'a QueueContext,
        incoming: &'a IncomingMessage<'a>,
        primary: &'a str,
        default_folder: FolderUse,
        environment: SieveEnvironment,
    ) -> Self {
        let default_folder = DeliveryFolder::SpecialUse(default_folder);
        let (placements, done, warnings) = (Vec::new(), Vec::new(), Vec::new());
        Self { context, incoming, primary, default_folder, environment, placements, done, warnings }
    }

    /// Returns the placements of the message. An error means that delivery must be retried.
    pub(super) async fn run(mut self, result: SieveResult) -> Result<Vec<FolderDelivery>, String> {
        let is_first = self.context.claim_once_actions(self.incoming, &result).await?;
        let is_notable = !result.is_plain_keep() || !result.spam_redirects.is_empty();
        let mut has_skipped_redirect = false;
        self.warnings = result.warnings;
        for action in result.actions {
            match action {
                SieveAction::Keep { flags } => {
                    self.place(self.default_folder, &flags, "kept the message".to_owned());
                }
                SieveAction::FileInto { folder, flags } => self.file_into(&folder, &flags).await?,
                SieveAction::Reject(reason) => self.reject(&reason).await?,
                SieveAction::Redirect(to) => has_skipped_redirect |= !self.redirect(&to).await?,
                SieveAction::Vacation { to, .. }
                    if !self.environment.is_leaver_reply && self.environment.is_suspended(&to) =>
                {
                    self.done.push(format!("sent no automatic reply because {OWNER_HAS_LEFT}"));
                }
                SieveAction::Vacation { to, .. }
                    if !may_answer(&self.context.directory, &to, &self.incoming.message.0) =>
                {
                    self.done.push(
                        "sent no automatic reply because the sender is unverified".to_owned(),
                    );
                }
                SieveAction::Vacation { to, message, copy } if is_first => {
                    if !self.context.may_reply(self.incoming, &to).await {
                        self.done.push("sent no automatic reply because of the limit".to_owned());
                        continue;
                    }
                    self.context.send_vacation_reply(self.incoming, &to, &message).await?;
                    self.done.push("sent an automatic reply".to_owned());
                    if let Some((folder, flags)) = copy {
                        self.file_reply(&folder, &flags, message).await?;
                    }
                }
                SieveAction::Vacation { .. } => {}
            }
        }
        // A script that forwards and deletes a message relies on the forwarded copy.
        if has_skipped_redirect && self.placements.iter().all(|one| self.is_trash(one.destination))
        {
            self.placements.push(self.placement(self.default_folder, &[]));
        }
        for to in result.spam_redirects {
            self.done.push(format!("did not forward the message to {to} because it is spam"));
        }
        if is_notable || !self.warnings.is_empty() {
            self.track();
        }
        self.report_warnings().await;
        Ok(self.placements)
    }

    fn placement(&self, destination: DeliveryFolder, flags: &[String]) -> FolderDelivery {
        let recipient = self.incoming.recipient();
        FolderDelivery { recipient, destination, flags: parse_flags(flags) }
    }

    fn place(&mut self, destination: DeliveryFolder, flags: &[String], done: String) {
        self.placements.push(self.placement(destination, flags));
        self.done.push(done);
    }

    /// Returns the folder and its name. A missing folder is recorded as a warning.
    async fn resolve(
        &mut self,
        target: &FileIntoTarget,
    ) -> Result<Option<(DeliveryFolder, String)>, String> {
        let folders = &self.environment.folders;
        let found = self.context.resolve_folder(self.incoming.mailbox, folders, target).await?;
        if found.is_none() {
            let reason = if target.create { "cannot be created" } else { "does not exist" };
            self.warnings.push(format!("the folder {:?} {reason}", target.name));
        }
        Ok(found)
    }

    async fn file_into(&mut self, target: &FileIntoTarget, flags: &[String]) -> Result<(), String> {
        let (destination, done) = match self.resolve(target).await? {
            Some((folder, name)) => (folder, format!("filed the message into {name:?}")),
            None => (self.default_folder, "kept the message".to_owned()),
        };
        self.place(destination, flags, done);
        Ok(())
    }

    async fn file_reply(
        &mut self,
        target: &FileIntoTarget,
        flags: &[String],
        reply: Vec<u8>,
    ) -> Result<(), String> {
        let Some((folder, name)) = self.resolve(target).await? else { return Ok(()) };
        let placement = self.placement(folder, flags);
        match self.context.file_reply(self.incoming, placement, reply).await? {
            true => self.done.push(format!("filed a copy of the reply into {name:?}")),
            false => self.warnings.push("the mailbox is too full for a copy of the reply".into()),
        }
        Ok(())
    }

    /// The message is kept in Junk, because its sender may never learn of the rejection.
    async fn reject(&mut self, reason: &str) -> Result<(), String> {
        let Self { context, incoming, .. } = *self;
        let is_told = !self.environment.is_suspended(&incoming.entry.envelope.sender)
            && context.report_rejection(incoming, reason).await?;
        let told = if is_told { "and notified its sender" } else { "without notifying its sender" };
        self.place(JUNK, &[], format!("rejected the message (filed into Junk) {told}"));
        Ok(())
    }

    fn is_trash(&self, destination: DeliveryFolder) -> bool {
        match destination {
            DeliveryFolder::SpecialUse(purpose) => purpose == FolderUse::Trash,
            DeliveryFolder::Folder(id) => self
                .environment
                .folders
                .iter()
                .any(|one| one.id == id && one.purpose == FolderUse::Trash),
        }
    }

    /// Returns whether the message was forwarded.
    async fn redirect(&mut self, to: &str) -> Result<bool, String> {
        let Self { context, incoming, primary, .. } = *self;
        let refusal = format!("kept the message because forwarding to {to} was not allowed");
        if self.environment.is_suspended(to) {
            self.done.push(format!("{refusal} ({OWNER_HAS_LEFT})"));
            return Ok(false);
        }
        // The other server of a split domain may have the address.
        let deleted = context.directory.deleted_recipient(to);
        if deleted.is_some_and(|address| !context.directory.is_split_domain(address.domain)) {
            self.done.push(format!("kept the message because the account {to} was deleted"));
            return Ok(false);
        }
        let recipients = context.redirect_recipients(incoming, to, self.environment.is_own_script);
        // The forwarding limit has its own notification, and a loop is no error of this script.
        if recipients.is_empty() {
            self.warnings.push(format!("this account is not allowed to send mail to {to}"));
        } else if context.may_forward(incoming, primary, to).await {
            // Mailboxes that forward to each other and keep no copy would otherwise lose the message.
            let is_sent = context.redirect(incoming, primary, to, recipients).await?;
            self.done.push(match is_sent {
                true => format!("forwarded the message to {to}"),
                false => format!("kept the message because it was already forwarded to {to}"),
            });
            return Ok(is_sent);
        }
        self.done.push(refusal);
        Ok(false)
    }

    fn track(&mut self) {
        let is_stored = !self.placements.is_empty();
        self.done.extend((!is_stored).then(|| "kept no copy".to_owned()));
        let mut text = format!("The mailbox's mail rules {}.", self.done.join(", "));
        if !self.warnings.is_empty() {
            text += &format!(" Some actions failed: {}.", self.warnings.join("; "));
        }
        let kind = if is_stored { EventKind::Sorted } else { EventKind::Discarded };
        let is_junk = is_stored && self.placements.iter().all(|one| one.destination == JUNK);
        self.context.track(self.incoming, kind, is_junk, &text);
    }

    async fn report_warnings(&self) {
        let Self { context, incoming, primary, warnings, .. } = self;
        if !self.environment.is_own_script {
            log_warnings(primary, warnings);
        } else if !warnings.is_empty() {
            context
                .notify_script_errors(incoming, primary, Text::RuleActionsFailed, warnings)
                .await;
        }
    }
}
