//! Runs the Sieve scripts of the administrator, the domain and the user at local delivery.
//!
//! Every message that a script generates has an id derived from the delivery, so a retry sends
//! nothing twice. Scripts never lose mail: if one fails, the message goes to its default folder and
//! the mailbox owner is notified.

use std::time::Duration;

use posthouse_auth::Authenticator;
use posthouse_cluster::GroupId;
use posthouse_directory::{
    AccountId, Actor, Change, ChangeError, ChangeRefusal, Directory, DomainId, Target, key,
};
use posthouse_filter::{
    rules::{Act, Answers, FolderNamed, Mail, Ruled, Script, script_in_use, scripts},
    verdict::is_junk,
};
use posthouse_mime::{Header, addresses};
use posthouse_store::{
    DeliveryId, Envelope, Flags, Folder, FolderUse, LocalRecipient, MailboxId, Message, Place,
    Placed, Refusal, RelayRecipient, Request, Response, SpoolEntry,
};
use uuid::Uuid;

use super::{SenderContext, local::derived, signing::is_of_user};
use crate::{
    history::{Event, What},
    message::{notice, strip_last_hop},
    serve::{OF_DEVICE, Placing, create_mailboxes},
};

/// The ephemeral key space that records actions which must happen only once.
const DONE: &str = "mail rules";
const DAY: u64 = 24 * 3_600_000;
/// The header field that is added to redirected mail to detect loops.
const LOOP: &str = "X-Loop";

/// Returns the key that authenticates SRS addresses.
pub(crate) fn srs_key(auth: &Authenticator) -> Option<[u8; 32]> {
    let secret = auth.secret(SRS_SECRET)?;
    secret.get(..32)?.try_into().ok()
}

/// The name of the directory secret that holds the SRS key.
pub const SRS_SECRET: &str = "srs";

/// The mailbox state that an owner's scripts can query.
struct Known {
    directory: Directory,
    owner: AccountId,
    folders: Vec<Folder>,
    delivery: DeliveryId,
}

fn done_key(owner: AccountId, id: &str) -> Vec<u8> {
    let hash = blake3::hash(id.as_bytes());
    [owner.0.as_bytes().as_slice(), hash.as_bytes().get(..16).unwrap_or_default()].concat()
}

fn use_of(name: &str) -> Option<FolderUse> {
    Some(match name.to_ascii_lowercase().as_str() {
        "\\drafts" => FolderUse::Drafts,
        "\\sent" => FolderUse::Sent,
        "\\trash" => FolderUse::Trash,
        "\\junk" => FolderUse::Junk,
        "\\archive" => FolderUse::Archive,
        _ => return None,
    })
}

fn named<'a>(folders: &'a [Folder], name: &str) -> Option<&'a Folder> {
    let is_inbox = name.eq_ignore_ascii_case("inbox");
    folders
        .iter()
        .find(|folder| folder.name == name || is_inbox && folder.purpose == FolderUse::Inbox)
}

impl Answers for Known {
    fn has_folder(&self, name: &str) -> bool {
        match use_of(name) {
            Some(purpose) => self.folders.iter().any(|folder| folder.purpose == purpose),
            None => named(&self.folders, name).is_some(),
        }
    }

    fn has_done(&self, id: &str) -> bool {
        let known = self.directory.ephemeral(DONE, &done_key(self.owner, id));
        known.is_some_and(|by| *by != self.delivery.0.to_be_bytes())
    }

    fn script(&self, name: &str, global: bool) -> Option<Script> {
        let owner = if global { Uuid::nil() } else { self.owner.0 };
        let found =
            scripts(&self.directory, owner).into_iter().find(|script| script.name == name)?;
        Script::compile(&found.text).ok()
    }
}

/// A message that is being delivered to one mailbox.
pub(super) struct Arriving<'a> {
    pub(super) store: GroupId,
    pub(super) delivery: DeliveryId,
    pub(super) entry: &'a SpoolEntry,
    pub(super) mailbox: MailboxId,
    /// The recipient address.
    pub(super) address: &'a str,
    pub(super) message: &'a Message,
}

impl SenderContext {
    /// Runs the scripts and returns the placements of the message. An empty list means that it is
    /// discarded. An error means that delivery must be retried.
    pub(super) async fn sort(&self, arriving: &Arriving<'_>) -> Result<Vec<Placed>, String> {
        let owner = AccountId(arriving.mailbox.0);
        let usual = Placing::of(&arriving.message.0).folder(&self.directory, arriving.mailbox);
        let Some(account) = self.directory.account(owner) else { return Ok(arriving.plain(usual)) };
        let owners = [Uuid::nil(), account.domain.0, owner.0];
        let texts: Vec<(Uuid, String)> = owners
            .into_iter()
            .filter_map(|whose| Some((whose, script_in_use(&self.directory, whose)?.text)))
            .collect();
        if texts.is_empty() {
            return Ok(arriving.plain(usual));
        }
        let main = self.directory.address_of(&account).unwrap_or_default();
        let folders = self.folders(arriving.mailbox).await?;
        let known = Known {
            directory: self.directory.clone(),
            owner,
            folders: folders.clone(),
            delivery: arriving.delivery,
        };
        let (message, sender) = (arriving.message.clone(), arriving.entry.envelope.sender.clone());
        let (recipient, address) = (arriving.address.to_owned(), main.clone());
        let is_internal = self.is_internal(arriving, account.domain);
        let run = move || {
            let named = named_address(&message.0, &known.directory, owner);
            let mail = Mail {
                message: &message.0,
                sender: &sender,
                recipient: &recipient,
                named: &named,
                owner: &address,
                is_junk: is_junk(&message.0) || usual == FolderUse::Junk,
                is_internal,
            };
            let mut ruled = Ruled::default();
            for (whose, text) in texts {
                ruled = Script::compile(&text)?.run(&mail, &known)?;
                if whose == owner.0 {
                    ruled.curb(&known.directory, owner);
                }
                if !ruled.is_silent() {
                    break;
                }
            }
            Ok::<_, String>(ruled)
        };
        let ruled = match self.env.blocking(run).await {
            Ok(Ok(ruled)) => ruled,
            Ok(Err(error)) | Err(error) => {
                self.tell_owner(arriving, &main, &error).await;
                self.note(
                    arriving,
                    What::Sorted,
                    false,
                    "The mail rules of the mailbox do not work, and leave it alone.",
                );
                return Ok(arriving.plain(usual));
            }
        };
        self.carry_out(arriving, (&main, usual, &folders), ruled).await
    }

    /// Whether a colleague of the users in `domain` submitted the message. The evidence is what this
    /// server recorded on acceptance, and the envelope sender, to which an automatic reply goes.
    fn is_internal(&self, arriving: &Arriving<'_>, domain: DomainId) -> bool {
        let sender = arriving.entry.envelope.sender.rsplit_once('@');
        let origin = sender.and_then(|(_, host)| self.directory.domain_named(host));
        // Companies that share a server are not each other's colleagues.
        let are_separate = self.directory.flag(key::LDAP_OWN_DOMAIN_ONLY);
        origin.is_some_and(|origin| origin.id == domain || !are_separate)
            && is_of_user(&Header::of(&arriving.message.0))
    }

    async fn carry_out(
        &self,
        arriving: &Arriving<'_>,
        (main, usual, folders): (&str, FolderUse, &[Folder]),
        ruled: Ruled,
    ) -> Result<Vec<Placed>, String> {
        let first = self.note_done(arriving, &ruled).await?;
        let (mut placed, mut done) = (Vec::new(), Vec::new());
        let is_silent = ruled.is_silent();
        for act in ruled.acts {
            let (place, flags) = match act {
                Act::Keep { flags } => {
                    done.push("keep it".to_owned());
                    (Place::Use(usual), flags)
                }
                Act::File { folder, flags } => {
                    done.push(format!("put it into {:?}", folder.name));
                    (self.folder(arriving.mailbox, folders, &folder, usual).await?, flags)
                }
                Act::Reject(_) => {
                    done.push("reject it, which puts it into Junk".to_owned());
                    (Place::Use(FolderUse::Junk), Vec::new())
                }
                Act::Forward(to) if self.may_forward(arriving, main, &to).await => {
                    self.pass_on(arriving, main, &to).await?;
                    done.push(format!("pass it on to {to}"));
                    continue;
                }
                Act::Forward(to) => {
                    done.push(format!("may not pass it on to {to}, and keep it"));
                    (Place::Use(usual), Vec::new())
                }
                Act::Answer { to, message } => {
                    if first {
                        self.answer(arriving, &to, &message).await?;
                        done.push("answer it".to_owned());
                    }
                    continue;
                }
            };
            placed.push(Placed {
                recipient: arriving.recipient(),
                place,
                flags: read_flags(&flags),
            });
        }
        let what = if placed.is_empty() { What::Discarded } else { What::Sorted };
        if !is_silent {
            done.extend(placed.is_empty().then(|| "keep no copy".to_owned()));
            let is_junk = |one: &Placed| one.place == Place::Use(FolderUse::Junk);
            let text = format!("The mail rules of the mailbox {}.", done.join(", "));
            self.note(arriving, what, !placed.is_empty() && placed.iter().all(is_junk), &text);
        }
        Ok(placed)
    }

    /// Records a message tracking event.
    fn note(&self, arriving: &Arriving<'_>, what: What, junk: bool, text: &str) {
        if let Some(history) = &self.history {
            let of = (arriving.delivery, &arriving.entry.envelope, self.env.clock.now());
            let event = Event::at_mailbox(&self.directory, arriving.mailbox, of);
            history.note(Event { what, junk, text: text.to_owned(), ..event });
        }
    }

    /// Records the actions that must happen only once. Returns `false` if another delivery recorded
    /// one of them first.
    async fn note_done(&self, arriving: &Arriving<'_>, ruled: &Ruled) -> Result<bool, String> {
        let (mut first, owner) = (true, AccountId(arriving.mailbox.0));
        let by = arriving.delivery.0.to_be_bytes().to_vec();
        for (id, seconds) in &ruled.once {
            let key = done_key(owner, id);
            let change = Change::PutEphemeral {
                space: DONE.to_owned(),
                key: key.clone(),
                value: Some(by.clone()),
                expires: self.env.clock.now().after(Duration::from_secs(*seconds)),
                only_new: true,
            };
            match self.directory.change(Actor::System("mail rules".to_owned()), change).await {
                Ok(()) => {}
                Err(ChangeError::Refused(ChangeRefusal::Exists)) => {
                    first &= self.directory.ephemeral(DONE, &key).is_some_and(|known| *known == by);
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
                    let made =
                        create_mailboxes(&self.stores, &self.directory, [mailbox].into_iter());
                    made.await.map_err(|error| error.to_string())?;
                }
                Ok(other) => return Err(format!("the mailbox cannot be read: {other:?}")),
                Err(error) => return Err(error.to_string()),
            }
        }
        Err("the mailbox cannot be made".to_owned())
    }

    async fn folder(
        &self,
        mailbox: MailboxId,
        folders: &[Folder],
        wanted: &FolderNamed,
        usual: FolderUse,
    ) -> Result<Place, String> {
        if let Some(purpose) = wanted.purpose.as_deref().and_then(use_of) {
            return Ok(Place::Use(purpose));
        }
        if let Some(folder) = named(folders, &wanted.name) {
            return Ok(Place::Folder(folder.id));
        }
        if !wanted.create {
            return Ok(Place::Use(usual));
        }
        let (name, purpose) = (wanted.name.clone(), FolderUse::None);
        match self.stores.request(Request::CreateFolder { mailbox, name, purpose }).await {
            Ok(Response::Folder(folder)) => Ok(Place::Folder(folder.id)),
            // The name is invalid, or the folder was created concurrently.
            Ok(_) => {
                let folders = self.folders(mailbox).await?;
                let there = named(&folders, &wanted.name).map(|folder| Place::Folder(folder.id));
                Ok(there.unwrap_or(Place::Use(usual)))
            }
            Err(error) => Err(error.to_string()),
        }
    }

    /// Returns whether a redirect is allowed. Loops are refused, as are external redirects by a
    /// user who is restricted to the local domain or has reached the forwarding limit.
    async fn may_forward(&self, arriving: &Arriving<'_>, main: &str, to: &str) -> bool {
        let header = Header::of(&arriving.message.0);
        let came_by = |field| header.text(&field).trim().eq_ignore_ascii_case(main);
        let mut target = vec![Target::Remote(to.to_owned())];
        let limited = self.directory.limit_mail(Some(AccountId(arriving.mailbox.0)), &mut target);
        if header.all(LOOP).any(came_by) || limited.any() || to.eq_ignore_ascii_case(main) {
            return false;
        }
        let host = to.rsplit_once('@').map_or("", |(_, host)| host);
        let delivery = arriving.derived(&format!("forward {to}"));
        self.directory.domain_named(host).is_some()
            || self.outside.may_pass_on(AccountId(arriving.mailbox.0), delivery).await
    }

    /// Redirects the message with the script's owner as the envelope sender, so that bounces go to
    /// the owner.
    async fn pass_on(&self, arriving: &Arriving<'_>, main: &str, to: &str) -> Result<(), String> {
        let mut envelope = arriving.entry.envelope.clone();
        if !envelope.sender.is_empty() {
            main.clone_into(&mut envelope.sender);
        }
        let head = format!("Return-Path: <{}>\r\n{LOOP}: {main}\r\n", envelope.sender);
        let message = [head.as_bytes(), strip_last_hop(&arriving.message.0)].concat();
        self.send(arriving, &format!("forward {to}"), (envelope, to, message)).await
    }

    async fn answer(
        &self,
        arriving: &Arriving<'_>,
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
        let message = [b"Return-Path: <>\r\n", OF_DEVICE.as_bytes(), message].concat();
        self.send(arriving, &format!("answer {to}"), (envelope, to, message)).await
    }

    async fn send(
        &self,
        arriving: &Arriving<'_>,
        what: &str,
        (envelope, to, message): (Envelope, &str, Vec<u8>),
    ) -> Result<(), String> {
        let request = Request::DeliverOnce {
            delivery: arriving.derived(what),
            envelope,
            local: Vec::new(),
            relay: vec![RelayRecipient { address: to.to_owned(), original: None, notify: 2 }],
            message: Message(message.into()),
        };
        match self.stores.request_in(arriving.store, request).await {
            Ok(Response::Accepted { .. }) => Ok(()),
            Ok(other) => Err(format!("the store refused a message: {other:?}")),
            Err(error) => Err(error.to_string()),
        }
    }

    /// Notifies the owner that a script failed, at most once a day.
    async fn tell_owner(&self, arriving: &Arriving<'_>, main: &str, error: &str) {
        tracing::info!(target: "warning", user = main, error, "the mail rules of a user do not work");
        let now = self.env.clock.now();
        let text = format!(
            "Your rules for incoming mail do not work, so messages stay in the INBOX:\n\n    {error}\n\n\
             Open \"Your account\" on the pages of your mail server, or the program that you write rules with, and save them anew."
        );
        let message = notice(
            (&self.host, self.env.random.u128(), now),
            (main, main),
            "Your mail rules do not work",
            &text,
        );
        let envelope = Envelope { sender: String::new(), ..arriving.entry.envelope.clone() };
        let request = Request::DeliverOnce {
            delivery: derived(&format!("{} rules {}", arriving.mailbox.0, now.0 / DAY)),
            envelope,
            local: vec![arriving.recipient()],
            relay: Vec::new(),
            message: Message(message.into()),
        };
        if let Err(error) = self.stores.request(request).await {
            tracing::debug!(target: "debug", %error, "a user is not told of his rules");
        }
    }
}

impl Arriving<'_> {
    fn recipient(&self) -> LocalRecipient {
        LocalRecipient { mailbox: self.mailbox, address: self.address.to_owned() }
    }

    fn plain(&self, folder: FolderUse) -> Vec<Placed> {
        vec![Placed::plain(self.recipient(), folder)]
    }

    fn derived(&self, what: &str) -> DeliveryId {
        const LOW: u128 = u64::MAX as u128;
        let whole = derived(&format!("{:032x} {} {what}", self.delivery.0, self.mailbox.0));
        // The upper half is kept, so that the log id stays the same.
        DeliveryId((self.delivery.0 & !LOW) | (whole.0 & LOW))
    }
}

/// Returns the owner's address that appears in To or Cc, or an empty string if there is none.
fn named_address(message: &[u8], directory: &Directory, owner: AccountId) -> String {
    let header = Header::of(message);
    let fields = ["To", "Cc"].into_iter().flat_map(|name| header.all(name));
    let all = fields.flat_map(|field| addresses(&header.text(&field), 200));
    let mut written = all.filter_map(|one| Some(format!("{}@{}", one.mailbox?, one.host?)));
    written.find(|address| directory.is_address_of(owner, address)).unwrap_or_default()
}

fn read_flags(names: &[String]) -> Flags {
    let mut flags = Flags::default();
    for name in names.iter().flat_map(|names| names.split_ascii_whitespace()) {
        match name.to_ascii_lowercase().as_str() {
            "\\seen" => flags.system |= Flags::SEEN,
            "\\answered" => flags.system |= Flags::ANSWERED,
            "\\flagged" => flags.system |= Flags::FLAGGED,
            "\\deleted" => flags.system |= Flags::DELETED,
            "\\draft" => flags.system |= Flags::DRAFT,
            keyword if keyword.starts_with('\\') || keyword.len() > Flags::MAX_KEYWORD => {}
            _ => flags.keywords.push(name.to_owned()),
        }
    }
    flags.keywords.truncate(Flags::MAX_KEYWORDS);
    flags
}
