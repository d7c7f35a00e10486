//! Runs the Sieve scripts of the administrator, the domain and the user at local delivery.
//!
//! Every message that a script generates has an id derived from the delivery, so a retry sends
//! nothing twice. Scripts never lose mail: if one fails, the message goes to its default folder and
//! the mailbox owner is notified.

use std::time::Duration;

use posthouse_auth::Authenticator;
use posthouse_cluster::GroupId;
use posthouse_directory::{
    AccountId, Actor, Change, ChangeError, ChangeRefusedError, DeliveryTarget, Directory, DomainId,
    key,
};
use posthouse_filter::{
    rules::{
        FileIntoTarget, SieveAction, SieveHost, SieveInput, SieveResult, SieveScript,
        active_script, scripts,
    },
    verdict::is_junk,
};
use posthouse_mime::{Header, parse_addresses};
use posthouse_store::{
    DeliveryFolder, DeliveryId, Envelope, Flags, Folder, FolderDelivery, FolderUse, LocalRecipient,
    MailboxId, Message, Refusal, RelayRecipient, Request, Response, SpoolEntry,
};
use uuid::Uuid;

use super::{QueueContext, delivery_id::derive_id, dkim::is_locally_submitted};
use crate::{
    folder_selector::FolderSelector,
    mailboxes::create_mailboxes,
    message::{DEVICE_FIELD, Notification, strip_delivery_fields},
    tracking::{EventKind, TrackingEvent},
};

/// The ephemeral key space that records actions which must happen only once.
const DEDUP_SPACE: &str = "mail rules";
const DAY: u64 = 24 * 3_600_000;
/// The header field that is added to redirected mail to detect loops.
const LOOP_FIELD: &str = "X-Loop";

/// Returns the key that authenticates SRS addresses.
pub(crate) fn srs_key(auth: &Authenticator) -> Option<[u8; 32]> {
    let secret = auth.secret(SRS_SECRET)?;
    secret.get(..32)?.try_into().ok()
}

/// The name of the directory secret that holds the SRS key.
pub const SRS_SECRET: &str = "srs";

/// The mailbox state that an owner's scripts can query.
struct SieveEnvironment {
    directory: Directory,
    owner: AccountId,
    folders: Vec<Folder>,
    delivery: DeliveryId,
}

fn dedup_key(owner: AccountId, id: &str) -> Vec<u8> {
    let hash = blake3::hash(id.as_bytes());
    [owner.0.as_bytes().as_slice(), hash.as_bytes().get(..16).unwrap_or_default()].concat()
}

fn special_use(name: &str) -> Option<FolderUse> {
    Some(match name.to_ascii_lowercase().as_str() {
        "\\drafts" => FolderUse::Drafts,
        "\\sent" => FolderUse::Sent,
        "\\trash" => FolderUse::Trash,
        "\\junk" => FolderUse::Junk,
        "\\archive" => FolderUse::Archive,
        _ => return None,
    })
}

fn find_folder<'a>(folders: &'a [Folder], name: &str) -> Option<&'a Folder> {
    let is_inbox = name.eq_ignore_ascii_case("inbox");
    folders
        .iter()
        .find(|folder| folder.name == name || is_inbox && folder.purpose == FolderUse::Inbox)
}

/// Returns the owners and texts of the active scripts of the administrator, the domain and the user.
fn active_scripts(directory: &Directory, domain: DomainId, user: AccountId) -> Vec<(Uuid, String)> {
    let script = |owner| Some((owner, active_script(directory, owner)?.text));
    [Uuid::nil(), domain.0, user.0].into_iter().filter_map(script).collect()
}

impl SieveEnvironment {
    /// Runs the scripts in order, until one does anything other than keep the message.
    fn run_scripts(
        &self,
        texts: Vec<(Uuid, String)>,
        mail: &SieveInput<'_>,
    ) -> Result<SieveResult, String> {
        let mut result = SieveResult::default();
        for (script_owner, text) in texts {
            result = SieveScript::compile(&text)?.run(mail, self)?;
            if script_owner == self.owner.0 {
                result.apply_policy(&self.directory, self.owner);
            }
            if !result.is_plain_keep() {
                break;
            }
        }
        Ok(result)
    }
}

impl SieveHost for SieveEnvironment {
    fn has_folder(&self, name: &str) -> bool {
        match special_use(name) {
            Some(purpose) => self.folders.iter().any(|folder| folder.purpose == purpose),
            None => find_folder(&self.folders, name).is_some(),
        }
    }

    fn is_duplicate(&self, id: &str) -> bool {
        let recorded = self.directory.ephemeral(DEDUP_SPACE, &dedup_key(self.owner, id));
        recorded.is_some_and(|by| *by != self.delivery.0.to_be_bytes())
    }

    fn script(&self, name: &str, global: bool) -> Option<SieveScript> {
        let owner = if global { Uuid::nil() } else { self.owner.0 };
        let found =
            scripts(&self.directory, owner).into_iter().find(|script| script.name == name)?;
        SieveScript::compile(&found.text).ok()
    }
}

/// A message that is being delivered to one mailbox.
pub(super) struct IncomingMessage<'a> {
    pub(super) store: GroupId,
    pub(super) delivery: DeliveryId,
    pub(super) entry: &'a SpoolEntry,
    pub(super) mailbox: MailboxId,
    /// The recipient address.
    pub(super) address: &'a str,
    pub(super) message: &'a Message,
}

impl QueueContext {
    /// Runs the scripts and returns the placements of the message. An empty list means that it is
    /// discarded. An error means that delivery must be retried.
    pub(super) async fn run_sieve(
        &self,
        incoming: &IncomingMessage<'_>,
    ) -> Result<Vec<FolderDelivery>, String> {
        let owner = AccountId(incoming.mailbox.0);
        let default_folder =
            FolderSelector::new(&incoming.message.0).folder(&self.directory, incoming.mailbox);
        let Some(account) = self.directory.account(owner) else {
            return Ok(incoming.default_placement(default_folder));
        };
        let texts = active_scripts(&self.directory, account.domain, owner);
        if texts.is_empty() {
            return Ok(incoming.default_placement(default_folder));
        }
        let primary = self.directory.address_of(&account).unwrap_or_default();
        let folders = self.folders(incoming.mailbox).await?;
        let environment = SieveEnvironment {
            directory: self.directory.clone(),
            owner,
            folders: folders.clone(),
            delivery: incoming.delivery,
        };
        let (message, sender) = (incoming.message.clone(), incoming.entry.envelope.sender.clone());
        let (recipient, address) = (incoming.address.to_owned(), primary.clone());
        let is_internal = self.is_internal(incoming, account.domain);
        let run = move || {
            let named = addressed_as(&message.0, &environment.directory, owner);
            let mail = SieveInput {
                message: &message.0,
                sender: &sender,
                recipient: &recipient,
                header_recipient: &named,
                owner: &address,
                is_junk: is_junk(&message.0) || default_folder == FolderUse::Junk,
                is_internal,
            };
            environment.run_scripts(texts, &mail)
        };
        let result = match self.env.blocking(run).await {
            Ok(Ok(result)) => result,
            Ok(Err(error)) | Err(error) => {
                self.notify_script_error(incoming, &primary, &error).await;
                self.track(
                    incoming,
                    EventKind::Sorted,
                    false,
                    "The mailbox's mail rules failed and were not applied.",
                );
                return Ok(incoming.default_placement(default_folder));
            }
        };
        self.execute_actions(incoming, &primary, default_folder, &folders, result).await
    }

    /// Returns whether the message is internal for the users in `domain`. The header must show that
    /// it was submitted locally, and the envelope sender, to which an automatic reply goes, must be
    /// in a local domain of the same organisation.
    fn is_internal(&self, incoming: &IncomingMessage<'_>, domain: DomainId) -> bool {
        let sender = incoming.entry.envelope.sender.rsplit_once('@');
        let origin = sender.and_then(|(_, host)| self.directory.domain_by_name(host));
        // With this setting, each domain is a separate organisation, so senders in other local
        // domains are external.
        let are_separate = self.directory.flag(key::LDAP_OWN_DOMAIN_ONLY);
        origin.is_some_and(|origin| origin.id == domain || !are_separate)
            && is_locally_submitted(&Header::parse(&incoming.message.0))
    }

    async fn execute_actions(
        &self,
        incoming: &IncomingMessage<'_>,
        primary: &str,
        default_folder: FolderUse,
        folders: &[Folder],
        result: SieveResult,
    ) -> Result<Vec<FolderDelivery>, String> {
        let first = self.claim_once_actions(incoming, &result).await?;
        let (mut placed, mut done) = (Vec::new(), Vec::new());
        let is_silent = result.is_plain_keep();
        for act in result.actions {
            let (destination, flags) = match act {
                SieveAction::Keep { flags } => {
                    done.push("kept the message".to_owned());
                    (DeliveryFolder::SpecialUse(default_folder), flags)
                }
                SieveAction::FileInto { folder, flags } => {
                    done.push(format!("filed the message into {:?}", folder.name));
                    (
                        self.resolve_folder(incoming.mailbox, folders, &folder, default_folder)
                            .await?,
                        flags,
                    )
                }
                SieveAction::Reject(_) => {
                    done.push("rejected the message (filed into Junk)".to_owned());
                    (DeliveryFolder::SpecialUse(FolderUse::Junk), Vec::new())
                }
                SieveAction::Redirect(to) if self.may_forward(incoming, primary, &to).await => {
                    self.redirect(incoming, primary, &to).await?;
                    done.push(format!("forwarded the message to {to}"));
                    continue;
                }
                SieveAction::Redirect(to) => {
                    done.push(format!(
                        "kept the message because forwarding to {to} was not allowed"
                    ));
                    (DeliveryFolder::SpecialUse(default_folder), Vec::new())
                }
                SieveAction::Vacation { to, message } => {
                    if first {
                        self.send_vacation_reply(incoming, &to, &message).await?;
                        done.push("sent an automatic reply".to_owned());
                    }
                    continue;
                }
            };
            placed.push(FolderDelivery {
                recipient: incoming.recipient(),
                destination,
                flags: parse_flags(&flags),
            });
        }
        let kind = if placed.is_empty() { EventKind::Discarded } else { EventKind::Sorted };
        if !is_silent {
            done.extend(placed.is_empty().then(|| "kept no copy".to_owned()));
            let is_junk = |one: &FolderDelivery| {
                one.destination == DeliveryFolder::SpecialUse(FolderUse::Junk)
            };
            let text = format!("The mailbox's mail rules {}.", done.join(", "));
            self.track(incoming, kind, !placed.is_empty() && placed.iter().all(is_junk), &text);
        }
        Ok(placed)
    }

    /// Records a message tracking event.
    fn track(&self, incoming: &IncomingMessage<'_>, kind: EventKind, junk: bool, text: &str) {
        if let Some(tracker) = &self.tracker {
            let delivery_ref = (incoming.delivery, &incoming.entry.envelope, self.env.clock.now());
            let event = TrackingEvent::for_mailbox(&self.directory, incoming.mailbox, delivery_ref);
            tracker.record(TrackingEvent { what: kind, junk, text: text.to_owned(), ..event });
        }
    }

    /// Records the actions that must happen only once. Returns `false` if another delivery recorded
    /// one of them first.
    async fn claim_once_actions(
        &self,
        incoming: &IncomingMessage<'_>,
        result: &SieveResult,
    ) -> Result<bool, String> {
        let (mut first, owner) = (true, AccountId(incoming.mailbox.0));
        let by = incoming.delivery.0.to_be_bytes().to_vec();
        for (id, seconds) in &result.duplicate_ids {
            let key = dedup_key(owner, id);
            let change = Change::PutEphemeral {
                space: DEDUP_SPACE.to_owned(),
                key: key.clone(),
                value: Some(by.clone()),
                expires: self.env.clock.now().after(Duration::from_secs(*seconds)),
                only_new: true,
            };
            match self.directory.change(Actor::System("mail rules".to_owned()), change).await {
                Ok(()) => {}
                Err(ChangeError::Refused(ChangeRefusedError::Exists)) => {
                    first &= self
                        .directory
                        .ephemeral(DEDUP_SPACE, &key)
                        .is_some_and(|recorded| *recorded == by);
                }
                Err(error) => return Err(error.to_string()),
            }
        }
        Ok(first)
    }

    async fn folders(&self, mailbox: MailboxId) -> Result<Vec<Folder>, String> {
        for _ in 0..2 {
            match self.stores.request(Request::Folders { mailbox }).await {
                Ok(Response::Folders(folders)) => return Ok(folders),
                Ok(Response::Refused(Refusal::NoSuchMailbox(_))) => {
                    let created =
                        create_mailboxes(&self.stores, &self.directory, [mailbox].into_iter());
                    created.await.map_err(|error| error.to_string())?;
                }
                Ok(other) => return Err(format!("cannot read the mailbox: {other:?}")),
                Err(error) => return Err(error.to_string()),
            }
        }
        Err("cannot create the mailbox".to_owned())
    }

    async fn resolve_folder(
        &self,
        mailbox: MailboxId,
        folders: &[Folder],
        wanted: &FileIntoTarget,
        default_folder: FolderUse,
    ) -> Result<DeliveryFolder, String> {
        if let Some(purpose) = wanted.special_use.as_deref().and_then(special_use) {
            return Ok(DeliveryFolder::SpecialUse(purpose));
        }
        if let Some(folder) = find_folder(folders, &wanted.name) {
            return Ok(DeliveryFolder::Folder(folder.id));
        }
        if !wanted.create {
            return Ok(DeliveryFolder::SpecialUse(default_folder));
        }
        let (name, purpose) = (wanted.name.clone(), FolderUse::None);
        match self.stores.request(Request::CreateFolder { mailbox, name, purpose }).await {
            Ok(Response::Folder(folder)) => Ok(DeliveryFolder::Folder(folder.id)),
            // The name is invalid, or the folder was created concurrently. The folder is used if it
            // exists by now, and the default folder otherwise.
            Ok(_) => {
                let folders = self.folders(mailbox).await?;
                let existing = find_folder(&folders, &wanted.name)
                    .map(|folder| DeliveryFolder::Folder(folder.id));
                Ok(existing.unwrap_or(DeliveryFolder::SpecialUse(default_folder)))
            }
            Err(error) => Err(error.to_string()),
        }
    }

    /// Returns whether a redirect is allowed. Loops are refused, as are external redirects by a
    /// user who is restricted to the local domain or has reached the forwarding limit.
    async fn may_forward(&self, incoming: &IncomingMessage<'_>, primary: &str, to: &str) -> bool {
        let header = Header::parse(&incoming.message.0);
        let is_own_loop = |field| header.text(&field).trim().eq_ignore_ascii_case(primary);
        let mut target = vec![DeliveryTarget::Remote(to.to_owned())];
        let limited =
            self.directory.apply_mail_limits(Some(AccountId(incoming.mailbox.0)), &mut target);
        if header.all(LOOP_FIELD).any(is_own_loop)
            || !limited.is_ok_and(|limited| !limited.any())
            || to.eq_ignore_ascii_case(primary)
        {
            return false;
        }
        let host = to.rsplit_once('@').map_or("", |(_, host)| host);
        let delivery = incoming.derive_id(&format!("forward {to}"));
        self.directory.domain_by_name(host).is_some()
            || self.outbound_limiter.may_forward(AccountId(incoming.mailbox.0), delivery).await
    }

    /// Redirects the message with the script's owner as the envelope sender, so that bounces go to
    /// the owner.
    async fn redirect(
        &self,
        incoming: &IncomingMessage<'_>,
        primary: &str,
        to: &str,
    ) -> Result<(), String> {
        let mut envelope = incoming.entry.envelope.clone();
        if !envelope.sender.is_empty() {
            primary.clone_into(&mut envelope.sender);
        }
        let head = format!("Return-Path: <{}>\r\n{LOOP_FIELD}: {primary}\r\n", envelope.sender);
        let message = [head.as_bytes(), strip_delivery_fields(&incoming.message.0)].concat();
        self.enqueue(incoming, &format!("forward {to}"), envelope, to, message).await
    }

    async fn send_vacation_reply(
        &self,
        incoming: &IncomingMessage<'_>,
        to: &str,
        message: &[u8],
    ) -> Result<(), String> {
        let envelope = Envelope {
            sender: String::new(),
            envelope_id: None,
            return_full: false,
            eight_bit: !message.is_ascii(),
            utf8: false,
        };
        let message = [b"Return-Path: <>\r\n", DEVICE_FIELD.as_bytes(), message].concat();
        self.enqueue(incoming, &format!("answer {to}"), envelope, to, message).await
    }

    async fn enqueue(
        &self,
        incoming: &IncomingMessage<'_>,
        action: &str,
        envelope: Envelope,
        to: &str,
        message: Vec<u8>,
    ) -> Result<(), String> {
        let request = Request::DeliverOnce {
            delivery: incoming.derive_id(action),
            envelope,
            local: Vec::new(),
            relay: vec![RelayRecipient { address: to.to_owned(), original: None, notify: 2 }],
            message: Message(message.into()),
        };
        match self.stores.request_in(incoming.store, request).await {
            Ok(Response::Accepted { .. }) => Ok(()),
            Ok(other) => Err(format!("the store rejected a message: {other:?}")),
            Err(error) => Err(error.to_string()),
        }
    }

    /// Notifies the owner that a script failed, at most once a day.
    async fn notify_script_error(
        &self,
        incoming: &IncomingMessage<'_>,
        primary: &str,
        error: &str,
    ) {
        tracing::info!(target: "warning", user = primary, error, "the user's Sieve script failed");
        let now = self.env.clock.now();
        let text = format!(
            "Your mail rules failed with the following error, so incoming messages stay in your \
             Inbox:\n\n    {error}\n\n\
             Open your rules in the webmail settings, or in the client that you use to edit \
             them, and save them again."
        );
        let message = Notification {
            host: &self.host,
            id: self.env.random.u128(),
            at: now,
            from: primary,
            to: primary,
            subject: "Your mail rules could not be applied",
            text: &text,
        }
        .build();
        let envelope = Envelope { sender: String::new(), ..incoming.entry.envelope.clone() };
        let request = Request::DeliverOnce {
            delivery: derive_id(&format!("{} rules {}", incoming.mailbox.0, now.0 / DAY)),
            envelope,
            local: vec![incoming.recipient()],
            relay: Vec::new(),
            message: Message(message.into()),
        };
        if let Err(error) = self.stores.request(request).await {
            tracing::debug!(target: "debug", %error, "cannot notify the user of a Sieve error");
        }
    }
}

impl IncomingMessage<'_> {
    fn recipient(&self) -> LocalRecipient {
        LocalRecipient { mailbox: self.mailbox, address: self.address.to_owned() }
    }

    fn default_placement(&self, folder: FolderUse) -> Vec<FolderDelivery> {
        vec![FolderDelivery::without_flags(self.recipient(), folder)]
    }

    fn derive_id(&self, action: &str) -> DeliveryId {
        const LOW: u128 = u64::MAX as u128;
        let whole = derive_id(&format!("{:032x} {} {action}", self.delivery.0, self.mailbox.0));
        // The upper half is kept, so that the log id stays the same.
        DeliveryId((self.delivery.0 & !LOW) | (whole.0 & LOW))
    }
}

/// Returns the owner's address that appears in To or Cc, or an empty string if there is none.
fn addressed_as(message: &[u8], directory: &Directory, owner: AccountId) -> String {
    let header = Header::parse(message);
    let fields = ["To", "Cc"].into_iter().flat_map(|name| header.all(name));
    let all = fields.flat_map(|field| parse_addresses(&header.text(&field), 200));
    let mut written = all.filter_map(|one| Some(format!("{}@{}", one.mailbox?, one.host?)));
    written.find(|address| directory.is_address_of(owner, address)).unwrap_or_default()
}

fn parse_flags(names: &[String]) -> Flags {
    let mut flags = Flags::default();
    for name in names.iter().flat_map(|names| names.split_ascii_whitespace()) {
        match name.to_ascii_lowercase().as_str() {
            "\\seen" => flags.system |= Flags::SEEN,
            "\\answered" => flags.system |= Flags::ANSWERED,
            "\\flagged" => flags.system |= Flags::FLAGGED,
            "\\deleted" => flags.system |= Flags::DELETED,
            "\\draft" => flags.system |= Flags::DRAFT,
            keyword if keyword.starts_with('\\') || keyword.len() > Flags::MAX_KEYWORD_BYTES => {}
            _ => flags.keywords.push(name.to_owned()),
        }
    }
    flags.keywords.truncate(Flags::MAX_KEYWORDS);
    flags
}
