//! The steps of a test and their text form, such as
//! `delegate ews answer id=3 at=owner/calendar response=accepted`.

use std::fmt;

/// A value that a script writes without spaces.
pub(crate) trait Word: Sized {
    fn read(text: &str) -> Option<Self>;
    fn word(&self) -> String;
}

macro_rules! words {
    ($($(#[$doc:meta])* $name:ident { $($variant:ident),* })*) => {$(
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub(crate) enum $name { $($variant),* }

        impl $name {
            pub(crate) const ALL: &[Self] = &[$(Self::$variant),*];
        }

        impl Word for $name {
            fn read(text: &str) -> Option<Self> {
                Self::ALL.iter().copied().find(|one| one.word().eq_ignore_ascii_case(text))
            }

            fn word(&self) -> String {
                format!("{self:?}").to_lowercase()
            }
        }
    )*};
}

words! {
    /// An account, whatever its current name. `Alias` delivers to one person, and `GroupAlias` to
    /// the group, which accepts mail only from its members. `Parent` is a group that accepts all
    /// mail and can contain the other group.
    Role {
        Owner, Delegate, Member1, Member2, Shared, Room, Group, Parent, List, Alias, GroupAlias,
        Outsider, Admin
    }
    /// `Outlook` stores a change before it mails the message, and `OutlookMailFirst` afterwards.
    Protocol {
        Smtp, Imap, Pop3, Jmap, Dav, ActiveSync, Ews, Sieve, Api, Outlook, OutlookMailFirst,
        ActiveSync14
    }
    /// Users add and remove `Cases`, a subfolder of `Inbox` or `Archive`, and `Projects`, a second
    /// calendar.
    Folder { Inbox, Archive, Cases, Drafts, Sent, Calendar, Projects, Contacts }
    Access { None, Read, Write }
    Response { Pending, Accepted, Tentative, Declined }
    Field { Hour, Title, Location, Reminder }
}

impl Protocol {
    /// The clients that mail their own scheduling messages.
    pub(crate) const OWN_MAIL: &[Self] =
        &[Self::Outlook, Self::OutlookMailFirst, Self::ActiveSync14];
}

impl Role {
    pub(crate) const PEOPLE: &[Self] = &[Self::Owner, Self::Delegate, Self::Member1, Self::Member2];
    pub(crate) const MAILBOXES: &[Self] =
        &[Self::Owner, Self::Delegate, Self::Member1, Self::Member2, Self::Shared, Self::Room];

    pub(crate) fn is_person(self) -> bool {
        Self::PEOPLE.contains(&self)
    }

    pub(crate) fn at(self, folder: Folder) -> Place {
        Place { mailbox: self, folder }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    Mail,
    Calendar,
    Contacts,
}

/// A folder of a mailbox.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Place {
    pub(crate) mailbox: Role,
    pub(crate) folder: Folder,
}

impl Place {
    pub(crate) fn kind(self) -> Kind {
        match self.folder {
            Folder::Calendar | Folder::Projects => Kind::Calendar,
            Folder::Contacts => Kind::Contacts,
            _ => Kind::Mail,
        }
    }
}

impl Word for Place {
    fn read(text: &str) -> Option<Self> {
        let (mailbox, folder) = text.split_once('/')?;
        Some(Role::read(mailbox)?.at(Folder::read(folder)?))
    }

    fn word(&self) -> String {
        format!("{}/{}", self.mailbox.word(), self.folder.word())
    }
}

impl Word for Vec<Role> {
    fn read(text: &str) -> Option<Self> {
        text.split(',').map(Role::read).collect()
    }

    fn word(&self) -> String {
        self.iter().map(Role::word).collect::<Vec<_>>().join(",")
    }
}

macro_rules! plain_words {
    ($($name:ty),*) => {$(
        impl Word for $name {
            fn read(text: &str) -> Option<Self> {
                text.parse().ok()
            }

            fn word(&self) -> String {
                self.to_string()
            }
        }
    )*};
}

plain_words!(u32, bool, String);

macro_rules! actions {
    ($($(#[$doc:meta])* $verb:ident { $($field:ident: $kind:ty),* } by $($protocol:ident)*;)*) => {
        words! { Verb { $($verb),* } }

        impl Verb {
            pub(crate) fn protocols(self) -> &'static [Protocol] {
                match self { $(Self::$verb => &[$(Protocol::$protocol),*]),* }
            }
        }

        /// An `id` names a message, a meeting or a contact. A flag that a script omits is false.
        #[derive(Clone, Debug, PartialEq)]
        pub(crate) enum Action { $($(#[$doc])* $verb { $($field: $kind),* }),* }

        impl Action {
            pub(crate) fn verb(&self) -> Verb {
                match self { $(Self::$verb { .. } => Verb::$verb),* }
            }

            fn arguments(&self) -> Vec<(&str, String)> {
                match self {
                    $(Self::$verb { $($field),* } => vec![$((stringify!($field), $field.word())),*]),*
                }
            }

            fn read(verb: Verb, arguments: &[&str]) -> Option<Self> {
                let value = |key: &str| {
                    arguments.iter().find_map(|one| one.strip_prefix(key)).unwrap_or("false")
                };
                Some(match verb {$(
                    Verb::$verb => Self::$verb {
                        $($field: Word::read(value(concat!(stringify!($field), "=")))?),*
                    }
                ),*})
            }
        }
    };
}

actions! {
    /// With `resent`, the actor claims only to pass on a message of `from`.
    Send { id: u32, from: Role, to: Vec<Role>, private: bool, resent: bool }
        by Smtp Jmap ActiveSync Ews;
    /// Replies in the name of the mailbox that has the original.
    Reply { id: u32, original: u32, at: Place, to: Role } by Jmap ActiveSync Ews;
    File { id: u32, at: Place, to: Place } by Imap Jmap ActiveSync Ews;
    Delete { id: u32, at: Place } by Imap Pop3 Jmap ActiveSync Ews;
    Draft { id: u32, at: Place } by Imap Jmap ActiveSync Ews;
    /// Changes the subject of a draft.
    Revise { id: u32, at: Place, version: u32 } by Imap Jmap ActiveSync Ews;
    /// Activates a rule that files ordinary mail.
    Filter { into: Folder } by Sieve Jmap;
    /// Activates a rule that forwards a copy of ordinary mail.
    Forward { to: Role } by Sieve Jmap;
    /// Activates a rule that discards ordinary mail.
    Discard {} by Sieve Jmap;
    /// Gives the shared mailbox a rule that forwards a copy of ordinary mail to the actor.
    Divert {} by Api;
    /// Creates the actor's subfolder.
    AddFolder { under: Folder } by Imap Jmap Ews;
    MoveFolder { under: Folder } by Imap Jmap;
    RemoveFolder {} by Imap Ews;
    /// Creates or replaces a contact.
    Card { id: u32, at: Place, version: u32, private: bool } by Dav;
    Share { at: Place, with: Role, access: Access } by Imap Jmap Dav Ews Api;
    /// Adds a delegate, or changes whether the delegate may see private items.
    Appoint { who: Role, private: bool } by Ews Api;
    Dismiss { who: Role } by Ews Api;
    Invite { id: u32, at: Place, to: Vec<Role>, hour: u32, private: bool }
        by Jmap Dav ActiveSync Ews Outlook OutlookMailFirst ActiveSync14;
    /// With `stale`, the client has not seen the previous step, if that changed another field.
    Edit { id: u32, at: Place, field: Field, value: u32, stale: bool }
        by Jmap Dav ActiveSync Ews Outlook OutlookMailFirst ActiveSync14;
    /// Makes a meeting private.
    Conceal { id: u32, at: Place } by Jmap Dav ActiveSync Ews;
    Answer { id: u32, at: Place, response: Response }
        by Jmap Dav ActiveSync Ews Outlook OutlookMailFirst ActiveSync14;
    /// Answers the invitation in an inbox.
    Rsvp { id: u32, at: Place, response: Response } by ActiveSync Ews;
    /// Deletes a copy of a meeting, which cancels or declines it.
    Cancel { id: u32, at: Place }
        by Jmap Dav ActiveSync Ews Outlook OutlookMailFirst ActiveSync14;
    /// Subscribes to the calendar of the room.
    Subscribe { to: Role } by Api;
    AddCalendar { at: Place } by Jmap Dav ActiveSync Ews Api;
    RemoveCalendar { at: Place } by Jmap Dav ActiveSync Ews Api;
    /// Gives a calendar a public link, which shows busy times or with `details` also titles.
    Publish { at: Place, details: bool } by Api;
    /// Tries to sign in with the password as the user name.
    Mistype {} by Imap Dav Api;
    /// With `keep`, the former names remain addresses of the account.
    Rename { who: Role, name: String, keep: bool } by Api;
    /// Users continue to sign in with the first name of the domain.
    RenameDomain { name: String } by Api;
    Disable { who: Role } by Api;
    Enable { who: Role } by Api;
    Remove { who: Role } by Api;
    Create { who: Role, name: String } by Api;
    /// Adds a member to the shared mailbox, a group or the list, or sets the target of the alias.
    Join { who: Role, of: Role } by Api;
    Leave { who: Role, of: Role } by Api;
    /// Places a legal hold on a mailbox.
    Hold { who: Role } by Api;
    /// Removes a message from all mailboxes.
    Recall { id: u32 } by Api;
    Backup {} by Api;
    /// Restores the missing items of a folder and its subfolder from the last backup.
    Restore { at: Place } by Api;
}

impl Action {
    /// Returns the id of the item whose content the actor supplies.
    pub(crate) fn composes(&self) -> Option<u32> {
        match *self {
            Self::Send { id, .. }
            | Self::Reply { id, .. }
            | Self::Draft { id, .. }
            | Self::Card { id, .. }
            | Self::Invite { id, .. } => Some(id),
            _ => None,
        }
    }
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Step {
    pub(crate) actor: Role,
    pub(crate) protocol: Protocol,
    pub(crate) action: Action,
}

impl Step {
    fn read(line: &str) -> Option<Self> {
        let words: Vec<_> = line.split_whitespace().collect();
        let [actor, protocol, verb, arguments @ ..] = &words[..] else { return None };
        let action = Action::read(Verb::read(verb)?, arguments)?;
        let step = Self { actor: Role::read(actor)?, protocol: Protocol::read(protocol)?, action };
        // A misspelt flag would otherwise count as false.
        (step.to_string().split(' ').count() == words.len()).then_some(step)
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} {}", self.actor.word(), self.protocol.word(), self.action.verb().word())?;
        let mut given = self.action.arguments().into_iter().filter(|(_, value)| value != "false");
        given.try_for_each(|(name, value)| write!(f, " {name}={value}"))
    }
}

/// Reads steps that are separated by line breaks or semicolons. A comment line begins with `#`.
pub(crate) fn parse(text: &str) -> Vec<Step> {
    let lines = text.lines().filter(|line| !line.starts_with('#')).flat_map(|line| line.split(';'));
    let read = |line| Step::read(line).unwrap_or_else(|| panic!("invalid step: {line}"));
    lines.filter(|line| !line.trim().is_empty()).map(read).collect()
}

pub(crate) fn print(steps: &[Step]) -> String {
    steps.iter().map(|step| step.to_string() + "\n").collect()
}
