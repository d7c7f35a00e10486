//! GetDelegate, AddDelegate, UpdateDelegate and RemoveDelegate, for the user's own mailbox.
//!
//! A delegate of Exchange is a delegation together with shares of the default folders. The
//! response of each operation is itself a response message, which contains one for each delegate.

use posthouse_directory::{
    AccountId, Actor, DelegateOptions, Directory,
    MeetingDelivery::{self, Both, DelegateOnly, OwnerOnly},
    ShareAccess::{self, Read, Write},
};
use posthouse_ews_types::permissions::AUTHOR;
use posthouse_mailbox::{AccessError, DelegateAccess, DelegateChange};
use posthouse_store::FolderUse;

use crate::{
    error::{Error, Result},
    folders::{resolve_user, user_id},
    lookup,
    response::{batch, message},
    session::Session,
    xml::{Element, ElementExt, Xml, m, parse_bool, t},
};

/// The element of each permission level and the folder to which it applies, in schema order.
const LEVELS: [(&str, FolderUse); 5] = [
    ("CalendarFolderPermissionLevel", FolderUse::Calendar),
    ("TasksFolderPermissionLevel", FolderUse::Tasks),
    ("InboxFolderPermissionLevel", FolderUse::Inbox),
    ("ContactsFolderPermissionLevel", FolderUse::Contacts),
    ("NotesFolderPermissionLevel", FolderUse::Notes),
];
const MESSAGE: &str = "DelegateUserResponseMessageType";

const INVALID: &str = "ErrorInvalidDelegatePermission";
const NOT_DELEGATE: Error = Error::of("ErrorNotDelegate", "The user is not a delegate.");
const EXISTS: Error = Error::of("ErrorDelegateAlreadyExists", "The user is already a delegate.");
const SELF: Error = Error::of("ErrorDelegateCannotAddOwner", "You cannot be your own delegate.");
const NO_USER: Error = Error::of("ErrorDelegateNoUser", "A delegate must be a user or a group.");
const TOO_MANY: Error =
    Error::of("ErrorAddDelegatesFailed", "The limit of delegates or shares has been reached.");
const WHOLE_MAILBOX: Error = Error::of(
    INVALID,
    "The delegate has more access through a share of all folders. Change that in the webmail.",
);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Action {
    Add,
    Update,
    Remove,
}

pub(crate) async fn get_delegate(session: &Session, request: &Element) -> Result<Xml> {
    Ok(message("GetDelegateResponse", get(session, request).await))
}

pub(crate) async fn add_delegate(session: &Session, request: &Element) -> Result<Xml> {
    Ok(message("AddDelegateResponse", change_all(session, request, Action::Add).await))
}

pub(crate) async fn update_delegate(session: &Session, request: &Element) -> Result<Xml> {
    Ok(message("UpdateDelegateResponse", change_all(session, request, Action::Update).await))
}

pub(crate) async fn remove_delegate(session: &Session, request: &Element) -> Result<Xml> {
    Ok(message("RemoveDelegateResponse", change_all(session, request, Action::Remove).await))
}

/// Returns the children of a list, which may be absent.
fn entries<'a>(request: &'a Element, list: &str) -> Result<Vec<&'a Element>> {
    let mut all = request.child_named(list).into_iter().flat_map(Element::children).peekable();
    if all.peek().is_some() { batch(all) } else { Ok(Vec::new()) }
}

fn no_user(text: String) -> Error {
    Error::new(NO_USER.code, text)
}

fn refused(error: AccessError) -> Error {
    match error {
        AccessError::Owner => SELF,
        AccessError::NotAnAccount | AccessError::SharedMailbox => NO_USER,
        AccessError::WholeMailbox => WHOLE_MAILBOX,
        AccessError::NotDelegate => NOT_DELEGATE,
        AccessError::TooManyShares | AccessError::TooManyDelegates => TOO_MANY,
    }
}

async fn get(session: &Session, request: &Element) -> Result<Vec<Xml>> {
    let mailbox = Mailbox::open(session, request).await?;
    let all = &mailbox.delegates;
    let resolve = resolve_user(session, all.clone());
    let find = |id| {
        let found = resolve(id).map_err(no_user)?;
        all.contains(&found).then_some(found).ok_or(NOT_DELEGATE)
    };
    let selected: Vec<_> = match entries(request, "UserIds")? {
        ids if ids.is_empty() => all.iter().copied().map(Ok).collect(),
        ids => ids.into_iter().map(find).collect(),
    };
    let with_levels = request.attribute_named("IncludePermissions").and_then(parse_bool);
    let render = |delegate| mailbox.render(delegate, with_levels != Some(false));
    let messages = selected.into_iter().map(|found| message(MESSAGE, found.and_then(render)));
    let delivery = m("DeliverMeetingRequests").text(match mailbox.meeting_delivery() {
        DelegateOnly => "DelegatesOnly",
        Both | OwnerOnly => "DelegatesAndMe",
    });
    Ok(m("ResponseMessages").list(messages).into_iter().chain([delivery]).collect())
}

async fn change_all(session: &Session, request: &Element, action: Action) -> Result<Vec<Xml>> {
    let known = Mailbox::open(session, request).await?.delegates;
    let delivery = request.text_of("DeliverMeetingRequests").map(|scope| match scope.as_str() {
        "DelegatesOnly" => DelegateOnly,
        "NoForward" => OwnerOnly,
        _ => Both,
    });
    let resolve = resolve_user(session, known);
    let list = if action == Action::Remove { "UserIds" } else { "DelegateUsers" };
    let (mut messages, mut is_stopped) = (Vec::new(), false);
    for entry in entries(request, list)? {
        let change = async {
            let delegate =
                resolve(entry.child_named("UserId").unwrap_or(entry)).map_err(no_user)?;
            Mailbox::open(session, request).await?.change(delegate, entry, action).await
        };
        let result = if is_stopped { Err(Error::BUSY) } else { change.await };
        is_stopped |= result.as_ref().is_err_and(Error::is_temporary);
        messages.push(message(MESSAGE, result));
    }
    if let Some(delivery) = delivery.filter(|_| !is_stopped) {
        Mailbox::open(session, request).await?.set_meeting_delivery(delivery).await?;
    }
    Ok(m("ResponseMessages").list(messages).into_iter().collect())
}

/// The delegates of the user's own mailbox.
struct Mailbox<'a> {
    directory: &'a Directory,
    owner: AccountId,
    delegates: Vec<AccountId>,
    access: DelegateAccess<'a>,
}

impl<'a> Mailbox<'a> {
    async fn open(session: &'a Session, request: &Element) -> Result<Self> {
        let (directory, owner) = (&session.service.directory, session.account().id);
        let address = lookup::mailbox_address(request).ok_or_else(|| request.invalid())?;
        if session.account_named(&address) != Some(owner) {
            return Err(Error::DENIED);
        }
        // This creates the only default folder that a mailbox does not start with.
        lookup::distinguished(session, session.own_mailbox(), "notes").await?;
        let access = DelegateAccess::load(directory, &session.service.stores, owner).await?;
        Ok(Self { directory, owner, delegates: directory.delegates_of(owner), access })
    }

    fn options(&self, delegate: AccountId) -> DelegateOptions {
        self.directory.delegate_options(self.owner, delegate).unwrap_or_default()
    }

    /// Returns `DeliverMeetingRequests`, which Exchange stores once for all delegates.
    fn meeting_delivery(&self) -> MeetingDelivery {
        let has =
            |value| self.delegates.iter().any(|id| self.options(*id).meeting_delivery == value);
        if has(DelegateOnly) && !has(Both) { DelegateOnly } else { Both }
    }

    /// Applies `DeliverMeetingRequests` to the delegates who receive copies.
    async fn set_meeting_delivery(&self, delivery: MeetingDelivery) -> Result<()> {
        // Clients repeat the current value, which must not level the choices made in webmail.
        if delivery == self.meeting_delivery() {
            return Ok(());
        }
        let change = DelegateChange { meeting_delivery: Some(delivery), ..Default::default() };
        for &delegate in &self.delegates {
            if self.options(delegate).meeting_delivery != OwnerOnly {
                let update = self.access.grant(delegate, &change).map_err(refused)?;
                update.apply(Actor::Account(self.owner), None).await?;
            }
        }
        Ok(())
    }

    fn render(&self, delegate: AccountId, with_levels: bool) -> Result<Vec<Xml>> {
        let level = |(name, folder)| {
            t(name).text(match self.access.access(delegate, folder) {
                None => "None",
                Some(Read) => "Reviewer",
                Some(Write) => "Editor",
                Some(_) => "Custom",
            })
        };
        let journal = t("JournalFolderPermissionLevel").text("None");
        let levels = || LEVELS.into_iter().map(level).chain([journal]);
        let options = self.options(delegate);
        let user = m("DelegateUser")
            .with(user_id(self.directory, delegate).ok_or(NO_USER)?)
            .with_all(with_levels.then(|| t("DelegatePermissions").with_all(levels())))
            .with(t("ReceiveCopiesOfMeetingMessages").text(options.meeting_delivery != OwnerOnly))
            .with(t("ViewPrivateItems").text(options.private_items));
        Ok(vec![user])
    }

    /// Changes the delegation and its shares together.
    async fn change(
        &self,
        delegate: AccountId,
        entry: &Element,
        action: Action,
    ) -> Result<Vec<Xml>> {
        let update = match (action, self.delegates.contains(&delegate)) {
            (Action::Add, true) => return Err(EXISTS),
            (Action::Update, false) => return Err(NOT_DELEGATE),
            (Action::Add | Action::Update, _) => {
                self.access.grant(delegate, &self.requested_change(delegate, entry)?)
            }
            (Action::Remove, _) => self.access.revoke(delegate),
        };
        update.map_err(refused)?.apply(Actor::Account(self.owner), None).await?;
        if action == Action::Remove { Ok(Vec::new()) } else { self.render(delegate, false) }
    }

    /// Reads a `DelegateUser`.
    fn requested_change(&self, delegate: AccountId, user: &Element) -> Result<DelegateChange> {
        let flag = |name| user.text_of(name).and_then(|text| parse_bool(&text));
        let has_copies = self.delegates.contains(&delegate)
            && self.options(delegate).meeting_delivery != OwnerOnly;
        let meeting_delivery = match flag("ReceiveCopiesOfMeetingMessages") {
            Some(false) => Some(OwnerOnly),
            Some(true) if !has_copies => Some(self.meeting_delivery()),
            _ => None,
        };
        let folders = self.requested_shares(delegate, user)?;
        Ok(DelegateChange { folders, sees_private: flag("ViewPrivateItems"), meeting_delivery })
    }

    /// Returns the folders for which a `DelegateUser` names a level, with the new access.
    fn requested_shares(
        &self,
        delegate: AccountId,
        user: &Element,
    ) -> Result<Vec<(FolderUse, Option<ShareAccess>)>> {
        let mut changes = Vec::new();
        for (name, folder) in LEVELS {
            let level = user.child_named("DelegatePermissions").and_then(|all| all.text_of(name));
            let current = self.access.access(delegate, folder);
            let access = match level.as_deref() {
                None | Some("Custom") => continue,
                Some("Editor") => Some(Write),
                // An Author may change only their own items, which a share cannot express.
                // A change that takes access away is not refused.
                Some("Author") if current <= Some(Read) => return Err(Error::from(AUTHOR)),
                Some("Author" | "Reviewer") => Some(Read),
                Some("None") => None,
                Some(_) => return Err(user.invalid().into()),
            };
            changes.push((folder, access));
        }
        Ok(changes)
    }
}
