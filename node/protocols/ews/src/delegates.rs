//! GetDelegate, AddDelegate, UpdateDelegate and RemoveDelegate, for the user's own mailbox.
//!
//! A delegate of Exchange is a delegation together with shares of the default folders. The
//! response of each operation is itself a response message, which contains one for each delegate.

use posthouse_directory::{
    AccountId, Actor, Directory, Share,
    ShareAccess::{self, Read, Write},
};
use posthouse_ews_types::permissions::AUTHOR;
use posthouse_mailbox::{AccessError, AccessUpdate};

use crate::{
    error::{Error, Result},
    folders::{Shares, resolve_user, shares_by_id, user_id},
    ids::FolderKey,
    lookup,
    response::{batch, message},
    session::Session,
    xml::{Element, ElementExt, Xml, m, parse_bool, t},
};

/// The element of each permission level and the folder to which it applies, in schema order.
const LEVELS: [(&str, &str); 5] = [
    ("CalendarFolderPermissionLevel", "calendar"),
    ("TasksFolderPermissionLevel", "tasks"),
    ("InboxFolderPermissionLevel", "inbox"),
    ("ContactsFolderPermissionLevel", "contacts"),
    ("NotesFolderPermissionLevel", "notes"),
];
const MESSAGE: &str = "DelegateUserResponseMessageType";

const INVALID: &str = "ErrorInvalidDelegatePermission";
const NOT_DELEGATE: Error = Error::of("ErrorNotDelegate", "The user is not a delegate.");
const EXISTS: Error = Error::of("ErrorDelegateAlreadyExists", "The user is already a delegate.");
const SELF: Error = Error::of("ErrorDelegateCannotAddOwner", "You cannot be your own delegate.");
const NO_USER: Error = Error::of("ErrorDelegateNoUser", "A delegate must be a user or a group.");
const TOO_MANY: Error =
    Error::of("ErrorAddDelegatesFailed", "The limit of delegates or shares has been reached.");
const COPIES: Error = Error::of(INVALID, "Delegates always receive copies of meeting messages.");
const WHOLE_MAILBOX: Error = Error::of(
    INVALID,
    "The delegate has more access through a share of all folders. Change that in the webmail.",
);
const DELIVERY: Error = Error::of(
    "ErrorDelegateValidationFailed",
    "Meeting requests are always delivered to both you and your delegates.",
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
        AccessError::NotAnAccount => NO_USER,
        AccessError::NeedsUpdate => {
            Error::of(INVALID, "Private items cannot be shared until all servers are updated.")
        }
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
    let delivery = m("DeliverMeetingRequests").text("DelegatesAndMe");
    Ok(m("ResponseMessages").list(messages).into_iter().chain([delivery]).collect())
}

async fn change_all(session: &Session, request: &Element, action: Action) -> Result<Vec<Xml>> {
    let known = Mailbox::open(session, request).await?.delegates;
    let delivery = request.text_of("DeliverMeetingRequests");
    if matches!(delivery.as_deref(), Some("DelegatesOnly" | "NoForward")) {
        return Err(DELIVERY);
    }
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
    Ok(m("ResponseMessages").list(messages).into_iter().collect())
}

/// A default folder, which has a permission level for each delegate.
struct DefaultFolder {
    /// The element of the level.
    level: &'static str,
    id: u64,
    shares: Shares,
}

/// A snapshot of the delegates and the shares of the user's own mailbox.
struct Mailbox<'a> {
    directory: &'a Directory,
    owner: AccountId,
    delegates: Vec<AccountId>,
    folders: Vec<DefaultFolder>,
    /// The shares of all folders.
    whole: Shares,
}

impl<'a> Mailbox<'a> {
    async fn open(session: &'a Session, request: &Element) -> Result<Self> {
        let (directory, owner) = (&session.service.directory, session.account().id);
        let address = lookup::mailbox_address(request).ok_or_else(|| request.invalid())?;
        if session.account_named(&address) != Some(owner) {
            return Err(Error::DENIED);
        }
        let (shares, mut folders) = (|id| shares_by_id(directory, owner, id), Vec::new());
        for (level, name) in LEVELS {
            let folder = lookup::distinguished(session, session.own_mailbox(), name).await?;
            if let FolderKey::Mail(id) | FolderKey::Objects(id) = folder.reference().key {
                folders.push(DefaultFolder { level, id: id.0, shares: shares(id.0) });
            }
        }
        let delegates = directory.delegates_of(owner);
        Ok(Self { directory, owner, delegates, folders, whole: shares(Share::ALL) })
    }

    fn access(&self, folder: &DefaultFolder, delegate: AccountId) -> Option<ShareAccess> {
        folder.shares.get(&delegate).max(self.whole.get(&delegate)).copied()
    }

    fn render(&self, delegate: AccountId, with_levels: bool) -> Result<Vec<Xml>> {
        let level = |folder: &DefaultFolder| {
            t(folder.level).text(match self.access(folder, delegate) {
                None => "None",
                Some(Read) => "Reviewer",
                Some(Write) => "Editor",
                Some(_) => "Custom",
            })
        };
        let journal = t("JournalFolderPermissionLevel").text("None");
        let levels = || self.folders.iter().map(level).chain([journal]);
        let sees_private = self.directory.private_item_delegates(self.owner).contains(&delegate);
        let user = m("DelegateUser")
            .with(user_id(self.directory, delegate).ok_or(NO_USER)?)
            .with_all(with_levels.then(|| t("DelegatePermissions").with_all(levels())))
            .with(t("ReceiveCopiesOfMeetingMessages").text(true))
            .with(t("ViewPrivateItems").text(sees_private));
        Ok(vec![user])
    }

    /// Changes the delegation and its shares together.
    async fn change(
        &self,
        delegate: AccountId,
        entry: &Element,
        action: Action,
    ) -> Result<Vec<Xml>> {
        let mut update = AccessUpdate::new(self.directory, self.owner, delegate);
        let shares = match (action, self.delegates.contains(&delegate)) {
            (Action::Add, true) => return Err(EXISTS),
            (Action::Update, false) => return Err(NOT_DELEGATE),
            (Action::Add | Action::Update, _) => {
                let sees_private = entry.text_of("ViewPrivateItems");
                update
                    .add_delegate(sees_private.as_deref().and_then(parse_bool))
                    .map_err(refused)?;
                self.requested_shares(delegate, entry)?
            }
            (Action::Remove, _) => {
                update.remove_delegate().map_err(refused)?;
                self.folders.iter().map(|folder| (folder.id, None)).collect()
            }
        };
        for (folder, access) in shares {
            update.share(folder, access).map_err(refused)?;
        }
        update.apply(Actor::Account(self.owner), None).await?;
        if action == Action::Remove { Ok(Vec::new()) } else { self.render(delegate, false) }
    }

    /// Returns the folders whose share a `DelegateUser` changes, with the new access.
    fn requested_shares(
        &self,
        delegate: AccountId,
        user: &Element,
    ) -> Result<Vec<(u64, Option<ShareAccess>)>> {
        let flag = |name| user.text_of(name).and_then(|text| parse_bool(&text));
        let (mut changes, mut sees_meetings) = (Vec::new(), false);
        for folder in &self.folders {
            let name = folder.level;
            let level = user.child_named("DelegatePermissions").and_then(|all| all.text_of(name));
            let current = self.access(folder, delegate);
            let access = match level.as_deref() {
                None | Some("Custom") => current,
                Some("Editor") => Some(Write),
                // An Author may change only their own items, which a share cannot express.
                // A change that takes access away is not refused.
                Some("Author") if current <= Some(Read) => return Err(Error::parsed(AUTHOR)),
                Some("Author" | "Reviewer") => Some(Read),
                Some("None") => None,
                Some(_) => return Err(user.invalid()),
            };
            let has_meetings = name.starts_with("Calendar") || name.starts_with("Inbox");
            sees_meetings |= has_meetings && access >= Some(Read);
            if access < self.whole.get(&delegate).copied() {
                return Err(WHOLE_MAILBOX);
            }
            if access != current {
                changes.push((folder.id, access));
            }
        }
        // The copies disclose nothing to a delegate who can read the meetings anyway.
        if flag("ReceiveCopiesOfMeetingMessages") == Some(false) && !sees_meetings {
            return Err(COPIES);
        }
        Ok(changes)
    }
}
