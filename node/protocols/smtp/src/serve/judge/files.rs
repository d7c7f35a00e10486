//! The attachment policy, and the filtering of mail from local users and devices.

use std::{collections::BTreeMap, sync::Arc};

use posthouse_cluster::Environment;
use posthouse_directory::{Target, key};
use posthouse_filter::{
    attachments::{self, File, Kind},
    rating::Reason,
    rules::{Decision, InUse, Seen},
    scan::{Letter, Scanned},
    verdict::{Action, By, Verdict},
};
use posthouse_mime::Header;

use super::{Judged, known, not_scanned};
use crate::{
    serve::{Context, connection::Peer},
    session::{Transaction, User},
};

/// The configured action for each attachment type, and the exemptions.
pub(super) struct Policy {
    /// Types that are not listed are allowed.
    actions: BTreeMap<Kind, Action>,
    /// The addresses and domains that are exempt from the policy.
    exempt: Vec<String>,
    /// All recipients are exempt from the policy.
    is_free: bool,
}

/// The result of applying the policy to a message's attachments.
#[derive(Clone, Default)]
pub(super) struct Files {
    /// The most severe action and the name of the attachment that caused it.
    pub(super) worst: Option<(Action, String)>,
    /// The score entries for attachments that are allowed.
    pub(super) marks: Vec<Reason>,
}

/// Returns whether the header allows for attachments.
fn has_parts(message: &[u8]) -> bool {
    let header = Header::of(message);
    let plain = |field| {
        let kind = header.text(&field).trim_start().to_ascii_lowercase();
        (kind.starts_with("text/plain") || kind.starts_with("text/html")) && !kind.contains("name")
    };
    let named = header.all("Content-Disposition").next().is_some();
    named || !header.all("Content-Type").all(plain)
}

/// Lists the attachments on a blocking thread, because a small archive can expand to a large size.
pub(super) async fn unpack(env: &Environment, message: &Arc<Vec<u8>>) -> Vec<File> {
    if !has_parts(message) {
        return Vec::new();
    }
    let message = message.clone();
    let unchecked = |_| vec![File { name: String::new(), kind: Kind::Unchecked }];
    env.blocking(move || attachments::look(&message)).await.unwrap_or_else(unchecked)
}

impl Policy {
    /// Returns whether the recipients are exempt, or the message is authenticated as coming from an
    /// exempt sender.
    pub(super) fn frees(&self, proven: Option<&str>, authors: &[String]) -> bool {
        let from_there = |entry: &String| {
            let is_theirs = |address: &String| match entry.contains('@') {
                true => address.eq_ignore_ascii_case(entry),
                false => known::is_below(address, entry),
            };
            proven.is_some_and(|domain| {
                authors.iter().filter(|one| known::is_below(one, domain)).any(is_theirs)
            })
        };
        self.is_free || self.exempt.iter().any(from_there)
    }

    /// Applies the policy to the attachments. A mail rule for an attachment type overrides the
    /// setting for that type.
    pub(super) fn decide(&self, found: Vec<File>, rules: &InUse, seen: &Seen<'_>) -> Files {
        let first: BTreeMap<Kind, String> =
            found.into_iter().rev().map(|file| (file.kind, file.name)).collect();
        let mut files = Files::default();
        for (kind, name) in first {
            let rule = rules.for_file(seen, kind).map(|rule| (rule.decision, rule.points));
            let (action, points) = match (rule, self.actions.get(&kind)) {
                (None, None) | (Some((Decision::Take, _)), _) => continue,
                (None, Some(action)) => (*action, 0),
                (Some((Decision::Rate, points)), _) => (Action::Take, points),
                (Some((Decision::Junk, _)), _) => (Action::Junk, 0),
                (Some((Decision::Refuse, _)), _) => (Action::Refuse, 0),
            };
            if action == Action::Take {
                let text = format!("It has the attachment {name:?} ({}).", kind.word());
                files.marks.push(Reason::own(format!("attachment-{}", kind.word()), points, text));
            } else {
                files.worst = files.worst.max(Some((action, name)));
            }
        }
        files
    }
}

impl Context {
    /// Returns the attachment policy for inbound mail.
    pub(super) fn files(&self, transaction: &Transaction) -> Policy {
        let action = |(kind, name)| match self.directory.text(name).as_str() {
            "refuse" => (kind, Action::Refuse),
            "junk" => (kind, Action::Junk),
            _ => (kind, Action::Take),
        };
        let actions = [
            (Kind::Program, key::FILES_PROGRAMS),
            (Kind::Macros, key::FILES_MACROS),
            (Kind::Encrypted, key::FILES_ENCRYPTED),
            (Kind::Unchecked, key::FILES_UNCHECKED),
            (Kind::Page, key::FILES_PAGES),
        ];
        let text = self.directory.text(key::FILES_EXEMPT);
        let entries = text.split(',').map(str::trim).map(|entry| {
            let domain = entry.strip_prefix("*@").or_else(|| entry.strip_prefix('@'));
            domain.unwrap_or(entry).to_lowercase()
        });
        let exempt: Vec<String> = entries.filter(|entry| !entry.is_empty()).collect();
        let mut targets = transaction.recipients.iter().flat_map(|to| &to.targets);
        let may = |entry: &String, target| entry.contains('@') && self.reaches(target, entry);
        let is_free = !exempt.is_empty()
            && targets.all(|target| exempt.iter().any(|entry| may(entry, target)));
        Policy { actions: actions.into_iter().map(action).collect(), exempt, is_free }
    }

    /// Checks mail from local users and devices for executables sent by users, attachments that
    /// mail rules match, and viruses. The message is rejected or annotated, but never filed as
    /// junk. Returns `None` if there is nothing to report.
    pub(super) async fn inspect(
        &self,
        peer: &Peer,
        user: Option<&User>,
        transaction: &Transaction,
        message: &Arc<Vec<u8>>,
    ) -> Option<Judged> {
        let scanning = self.scanning();
        if scanning.places.is_empty() && !has_parts(message) {
            return None;
        }
        let own = user.map(|user| Target::Mailbox(user.account));
        let is_in = |address: &str| own.as_ref().is_some_and(|own| self.reaches(own, address));
        let rules = InUse::of(&self.directory, true, |group| is_in(group).then_some(true));
        let mut policy = self.files(transaction);
        // Devices have no queue, and they give their files names such as `log-host.example.com`.
        let is_device = user.is_none() && !self.passes_on(peer.address);
        let checks = !is_device && self.directory.flag(key::FILES_SENT);
        policy
            .actions
            .retain(|kind, action| checks && *kind == Kind::Program && *action == Action::Refuse);
        let is_free = policy.is_free || policy.exempt.iter().any(|entry| is_in(entry));
        let found = async {
            match is_free || policy.actions.is_empty() && rules.is_empty() {
                true => Vec::new(),
                false => unpack(&self.env, message).await,
            }
        };
        let sender = transaction.sender().map(ToString::to_string).unwrap_or_default();
        let recipients: Vec<String> =
            transaction.recipients.iter().map(|to| to.address.to_string()).collect();
        let (client, helo) = (peer.address, peer.helo.as_str());
        let letter = Letter { client, helo, sender: &sender, recipients: &recipients, message };
        let (found, scanned) = tokio::join!(found, scanning.scan(&self.filter, &letter));
        let Files { worst, marks: mut reasons } =
            policy.decide(found, &rules, &Seen::new(message, client, &sender, &recipients));
        let (mut refused, mut not_now) = (None, false);
        match worst {
            Some((Action::Refuse, name)) => refused = Some(By::File(name)),
            Some((_, name)) => {
                reasons.push(Reason::own(
                    "attachment",
                    0,
                    format!("It has the attachment {name:?}."),
                ));
            }
            None => {}
        }
        match scanned {
            Scanned::Found(name) => {
                let user = user.map(|user| &user.name);
                tracing::warn!(target: "security", ?user, from = %client, virus = name, "a computer of yours sends a virus: look at it");
                refused = Some(By::Virus(name));
            }
            Scanned::NotNow(_) => not_now = true,
            Scanned::Missed(_) => reasons.push(not_scanned("No virus scanner has answered.")),
            Scanned::Unchecked(_) => {
                reasons.push(not_scanned("The virus scanner could not look into all of it."));
            }
            Scanned::Clean => {}
        }
        if refused.is_none() && reasons.is_empty() && !not_now {
            return None;
        }
        let (action, by) = refused.map_or((Action::Take, By::Rating), |by| (Action::Refuse, by));
        let verdict = Verdict { action, points: 0, reasons, by };
        Some(Judged { fields: verdict.field(), verdict, not_now, teaches: None })
    }
}
