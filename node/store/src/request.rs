//! What can be asked of a store, variant by variant.

use posthouse_cluster::Timestamp;
use serde::{Deserialize, Serialize};

use crate::{
    Among, BodyHash, DeliveryId, EmailChange, EmailQuestion, Envelope, Export, FlagChange, Flags,
    FolderId, FolderUse, LocalRecipient, MailboxId, Message, ModSeq, MoveStep, ObjectChange, Parts,
    Placed, Query, Quota, RelayRecipient, RequestId, SortKey, SpoolId, SpoolOutcome, Threading,
    UidSet, Which,
};

/// A changing or reading request with what makes it repeatable and deterministic.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Call {
    /// Idempotency key.
    pub id: RequestId,
    /// The time of the request, from the caller's clock; `apply` has no clock of its own.
    pub at: Timestamp,
    /// What to do.
    pub request: Request,
}

/// Everything that can be done to the mailboxes of a store.
///
/// The first block reads (never proposed to the log), the second changes.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Request {
    // --- reading ---
    /// All folders of a mailbox, sorted by name → [`Response::Folders`].
    Folders {
        /// Whose.
        mailbox: MailboxId,
    },
    /// One folder by name → [`Response::Folder`] or [`Refusal::NoSuchFolder`].
    Folder {
        /// Whose.
        mailbox: MailboxId,
        /// Full name; `inbox` in any case.
        name: String,
    },
    /// The uids of a folder as ranges, in order → [`Response::Uids`]. One index scan, cached.
    Uids {
        /// Whose.
        mailbox: MailboxId,
        /// Where.
        folder: FolderId,
    },
    /// Items by uid, ascending, at most [`Request::MAX_ITEMS`] at once (repeat from the last uid + 1 when
    /// `more` is set) → [`Response::Items`]. Uids that do not exist are left out.
    Items {
        /// Whose.
        mailbox: MailboxId,
        /// Where.
        folder: FolderId,
        /// Which.
        uids: UidSet,
        /// What of them.
        parts: Parts,
        /// Only those with a modseq above this (CHANGEDSINCE); 0 for all.
        changed_since: ModSeq,
    },
    /// What changed in a folder after `since` → [`Response::Changes`]. Remembers expunged uids back to
    /// a horizon; before it, `vanished` names every missing uid below uid_next.
    Changes {
        /// Whose.
        mailbox: MailboxId,
        /// Where.
        folder: FolderId,
        /// Everything after this modseq.
        since: ModSeq,
    },
    /// The bytes of a body that an item of this mailbox refers to → [`Response::Body`]. Verified by hash.
    Body {
        /// Whose: a body is only readable through a mailbox that has it.
        mailbox: MailboxId,
        /// Which.
        body: BodyHash,
    },
    /// Uids that match, ascending → [`Response::Found`].
    Search {
        /// Whose.
        mailbox: MailboxId,
        /// Where.
        folder: FolderId,
        /// What.
        query: Query,
    },
    /// Use and limits of a mailbox → [`Response::Quota`].
    Quota {
        /// Whose.
        mailbox: MailboxId,
    },
    /// Spool entries in order of id, from `after`, at most `limit` → [`Response::Spool`].
    Spool {
        /// Only ids above this.
        after: SpoolId,
        /// At most so many.
        limit: u32,
        /// Only those that may be due by then: [`crate::SpoolEntry::is_due`], or put off for longer than anybody does.
        due: Option<Timestamp>,
    },
    /// The body of a spool entry → [`Response::Body`].
    SpoolBody {
        /// Which entry.
        id: SpoolId,
    },

    // --- changing ---
    /// Makes a mailbox with its standard folders; succeeds if it is there already (and sets the quota).
    CreateMailbox {
        /// Id of the owner.
        mailbox: MailboxId,
        /// Limits.
        quota: Quota,
    },
    /// Removes a mailbox and all that is in it.
    RemoveMailbox {
        /// Whose.
        mailbox: MailboxId,
    },
    /// Makes a folder and its missing parents → [`Response::Folder`].
    CreateFolder {
        /// Whose.
        mailbox: MailboxId,
        /// Full name.
        name: String,
        /// What for.
        purpose: FolderUse,
    },
    /// Renames a folder with all below it. INBOX: its items move to the new folder (RFC 9051 §6.3.6).
    RenameFolder {
        /// Whose.
        mailbox: MailboxId,
        /// Full name now.
        from: String,
        /// Full name then.
        to: String,
    },
    /// Removes a folder and its items; refused for INBOX and while it has folders below it.
    RemoveFolder {
        /// Whose.
        mailbox: MailboxId,
        /// Full name.
        name: String,
    },
    /// Sets or clears the subscription.
    Subscribe {
        /// Whose.
        mailbox: MailboxId,
        /// Full name.
        name: String,
        /// Subscribed or not.
        subscribed: bool,
    },
    /// Adds messages to a folder, all or none → [`Response::Appended`] (uids in order).
    Append {
        /// Whose.
        mailbox: MailboxId,
        /// Full name of the folder.
        folder: String,
        /// The messages.
        messages: Vec<NewItem>,
    },
    /// Changes flags → [`Response::Flagged`].
    SetFlags {
        /// Whose.
        mailbox: MailboxId,
        /// Where.
        folder: FolderId,
        /// Which; missing uids are ignored.
        uids: UidSet,
        /// How.
        change: FlagChange,
        /// What.
        flags: Flags,
        /// UNCHANGEDSINCE (RFC 7162 §3.1.3): items changed later are left alone and reported.
        unchanged_since: Option<ModSeq>,
    },
    /// Copies items (uids, flags, dates kept in order) → [`Response::Copied`].
    Copy {
        /// Whose.
        mailbox: MailboxId,
        /// From.
        folder: FolderId,
        /// Which.
        uids: UidSet,
        /// Full name of the target.
        to: String,
    },
    /// Moves items in one step (RFC 6851) → [`Response::Copied`].
    Move {
        /// Whose.
        mailbox: MailboxId,
        /// From.
        folder: FolderId,
        /// Which.
        uids: UidSet,
        /// Full name of the target.
        to: String,
    },
    /// Removes items with \Deleted → [`Response::Expunged`].
    Expunge {
        /// Whose.
        mailbox: MailboxId,
        /// Where.
        folder: FolderId,
        /// Only among these (UID EXPUNGE).
        uids: Option<UidSet>,
    },
    /// Accepts a message for all its recipients in one step: into INBOXes, the rest into the spool.
    /// Over-quota or missing mailboxes refuse the whole and are named → [`Response::Accepted`].
    Deliver {
        /// Envelope.
        envelope: Envelope,
        /// Into mailboxes of this store; the same mailbox twice gets one copy.
        local: Vec<LocalRecipient>,
        /// Into the spool.
        relay: Vec<RelayRecipient>,
        /// The message as it is to be stored, Received and Return-Path included.
        message: Message,
    },
    /// Records outcomes of a delivery attempt, by position in [`SpoolEntry::recipients`], sets when to
    /// try next, and spools `report` (a DSN) in the same step. An entry without recipients is removed.
    SpoolUpdate {
        /// Which entry.
        id: SpoolId,
        /// Recipient address and outcome.
        outcomes: Vec<(String, SpoolOutcome)>,
        /// Not to be tried before.
        due: Timestamp,
        /// A DSN for the sender, delivered like [`Request::Deliver`].
        report: Option<Box<Report>>,
    },
    /// Makes entries due by the time of the request. `None`: all.
    SpoolRetry {
        /// Which.
        id: Option<SpoolId>,
    },
    /// Takes an entry out of the spool without delivering it.
    SpoolRemove {
        /// Which.
        id: SpoolId,
    },

    // --- level 2 ---
    /// [`Request::Deliver`] that takes effect once for each mailbox of `local`, and once for all of
    /// `relay`, whatever request it comes with: remembered for 30 days. [`crate::Stores`] makes the
    /// older form of it while the cluster's level is below [`Request::DELIVERIES_LEVEL`].
    DeliverOnce {
        /// Which delivery.
        delivery: DeliveryId,
        /// Envelope.
        envelope: Envelope,
        /// Into mailboxes of this store; the same mailbox twice gets one copy.
        local: Vec<LocalRecipient>,
        /// Into the spool.
        relay: Vec<RelayRecipient>,
        /// The message as it is to be stored, Received and Return-Path included.
        message: Message,
    },
    /// A step of the move of a mailbox to another store; changes.
    Moving(MoveStep),
    /// What such a move reads → [`Response::Exported`].
    Export(Export),

    // --- level 4 ---
    /// Removes items whatever their flags, all or none → [`Response::Expunged`]; missing uids are ignored. Not asked for
    /// while [`crate::Stores::level`] is below [`Request::REMOVE_LEVEL`].
    Remove {
        /// Whose.
        mailbox: MailboxId,
        /// Where.
        folder: FolderId,
        /// Which.
        uids: UidSet,
    },

    // --- level 6 ---
    /// [`Request::CreateMailbox`] whose folders have UIDVALIDITYs from the present time on: a mailbox that begins anew because
    /// its store was lost must not have UIDs that programs know from the old one. [`crate::Stores`] makes it of the older form
    /// from [`Request::BEGIN_LEVEL`] on.
    BeginMailbox {
        /// Id of the owner.
        mailbox: MailboxId,
        /// Limits.
        quota: Quota,
    },
    /// [`Request::RemoveFolder`] that takes the same time for any folder: it is gone at once, and its items are erased in portions
    /// by [`Request::Sweep`]. [`crate::Stores`] makes it of the older form from [`Request::SWEEP_LEVEL`] on.
    DiscardFolder {
        /// Whose.
        mailbox: MailboxId,
        /// Full name.
        name: String,
    },
    /// [`Request::RemoveMailbox`] in the same way.
    DiscardMailbox {
        /// Whose.
        mailbox: MailboxId,
    },
    /// Erases a portion of what was discarded → [`Response::More`]. The leader of the store asks for it by itself.
    Sweep,
    /// Moves a portion of a mailbox to another one in the same store, with flags and dates, whatever the quota there →
    /// [`Response::More`]. With the last one the mailbox is gone, and none of its id is made here any more.
    HandOver {
        /// Whose.
        mailbox: MailboxId,
        /// Who gets it.
        to: MailboxId,
        /// Full name of the folder there that gets all folders of the mailbox.
        under: String,
    },

    // --- level 7; all of them read ---
    /// Flags of items, ascending by uid, at most [`Request::MAX_MARKS`] at once (repeat from the last uid + 1 when `more` is
    /// set) → [`Response::Marks`]. From memory. [`crate::Stores`] makes [`Request::Items`] of it below [`Request::SORT_LEVEL`],
    /// so that the answer may be [`Response::Items`].
    Marks {
        /// Whose.
        mailbox: MailboxId,
        /// Where.
        folder: FolderId,
        /// Which; missing uids are left out.
        uids: UidSet,
    },
    /// Uids in another order → [`Response::Sorted`]. Not asked for while [`crate::Stores::level`] is below
    /// [`Request::SORT_LEVEL`].
    Sort {
        /// Whose.
        mailbox: MailboxId,
        /// Where.
        folder: FolderId,
        /// Which; missing uids are left out.
        uids: UidSet,
        /// The first one counts most.
        keys: Vec<SortKey>,
    },
    /// Uids as conversations → [`Response::Threads`]. From the same level on.
    Thread {
        /// Whose.
        mailbox: MailboxId,
        /// Where.
        folder: FolderId,
        /// Which; missing uids are left out.
        uids: UidSet,
        /// How they are found.
        how: Threading,
    },
    /// Keywords that items of a folder have, sorted → [`Response::Keywords`]. Not asked for while [`crate::Stores::level`] is
    /// below [`Request::FOLDERS_LEVEL`].
    Keywords {
        /// Whose.
        mailbox: MailboxId,
        /// Where.
        folder: FolderId,
    },

    // --- level 7 as well; these change something ---
    /// [`Request::CreateFolder`], [`Request::RenameFolder`] and [`Request::DiscardFolder`] with names of up to 64 levels, and with a
    /// memory: a folder that was removed and is made again is subscribed and has its use as before. [`crate::Stores`] makes it of
    /// the older forms from [`Request::FOLDERS_LEVEL`] on.
    ChangeFolder {
        /// Whose.
        mailbox: MailboxId,
        /// How.
        change: FolderChange,
    },
    /// [`Request::Copy`] that a full mailbox may do as well: the bytes are stored once. No message is in a full mailbox more than
    /// [`Request::MAX_COPIES`] times by it. [`crate::Stores`] makes it of the older form from [`Request::FOLDERS_LEVEL`] on.
    CopyWithin {
        /// Whose.
        mailbox: MailboxId,
        /// From.
        folder: FolderId,
        /// Which.
        uids: UidSet,
        /// Full name of the target.
        to: String,
    },

    // --- level 9 ---
    /// [`Request::DeliverOnce`] that says into which folder of each mailbox the message goes. [`crate::Stores`] makes the older form of it
    /// below [`Request::PLACES_LEVEL`].
    DeliverTo {
        /// Which delivery.
        delivery: DeliveryId,
        /// Envelope.
        envelope: Envelope,
        /// Into mailboxes of this store; one copy for each folder of a mailbox.
        local: Vec<Placed>,
        /// Into the spool.
        relay: Vec<RelayRecipient>,
        /// The message as it is to be stored, Received and Return-Path included.
        message: Message,
    },

    // --- level 10: not asked for while [`crate::Stores::level`] is below [`Request::OBJECTS_LEVEL`] ---
    /// Calendars, lists of tasks, address books and notebooks → [`Response::ObjectFolders`]. Reads.
    ObjectFolders {
        /// Whose.
        mailbox: MailboxId,
        /// Whose own properties are told besides those for everybody.
        viewer: Option<MailboxId>,
    },
    /// Objects of a folder by name → [`Response::Objects`]. Reads.
    Objects {
        /// Whose.
        mailbox: MailboxId,
        /// Where.
        folder: FolderId,
        /// Which.
        which: Which,
        /// Only those with a name behind this one; empty: from the first on.
        after: String,
        /// With their bytes.
        content: bool,
    },
    /// What changed in a folder of objects → [`Response::ObjectChanges`], or [`Refusal::Forgotten`]. Reads.
    ObjectChanges {
        /// Whose.
        mailbox: MailboxId,
        /// Where.
        folder: FolderId,
        /// After this modseq; 0: all that is there.
        since: ModSeq,
        /// About so many at once.
        limit: u32,
    },
    /// Changes events, tasks, notes, contacts or their folders.
    ChangeObjects {
        /// Whose.
        mailbox: MailboxId,
        /// How.
        change: ObjectChange,
    },

    // --- level 11: not asked for while [`crate::Stores::level`] is below [`Request::EMAILS_LEVEL`] ---
    /// Asks about emails → [`Response::Emails`]. Reads, after the leader has given ids to items that have none.
    Emails {
        /// Whose.
        mailbox: MailboxId,
        /// Nothing of other folders shows.
        among: Among,
        /// What.
        question: EmailQuestion,
    },
    /// Changes emails → [`Response::Emails`].
    ChangeEmails {
        /// Whose.
        mailbox: MailboxId,
        /// How.
        change: EmailChange,
    },

    // --- level 11, in a named store: not asked for while [`crate::Stores::level`] is below [`crate::Submission::LEVEL`] ---
    /// Messages that users have handed in → [`Response::Submissions`]. Reads.
    Submissions(crate::WhichSubmissions),
    /// Hands one in, lets it go or calls it back → [`Response::Submissions`].
    ChangeSubmission(crate::SubmissionChange),

    // --- level 12, in a named store: not asked for while [`crate::Stores::level`] is below [`crate::ARCHIVE_LEVEL`] ---
    /// A request whose messages go into the archive in the same step, unless it is refused. [`crate::Stores`] makes it.
    Archived {
        /// What accepts them.
        request: Box<Request>,
        /// Which of them.
        filings: Vec<crate::Filing>,
    },
    /// Asks about the archive → [`Response::Archive`]. Reads.
    Archive(crate::ArchiveQuestion),
    /// Erases from it, or moves a volume of it.
    ChangeArchive(crate::ArchiveChange),

    // --- level 12: not asked for while [`crate::Stores::level`] is below [`Request::BIN_LEVEL`] ---
    /// A request that moves or deletes, with a trail of that; what it deletes goes into the bin. [`crate::Stores`] makes it of such
    /// requests.
    Act {
        /// Who asks.
        by: Box<crate::Actor>,
        /// What the bin of the mailbox keeps.
        keep: crate::Keep,
        /// Has the answer.
        request: Box<Request>,
    },
    /// Asks about the bin or the trail → [`Response::Bin`]. Reads.
    Bin {
        /// Whose.
        mailbox: MailboxId,
        /// What.
        question: crate::BinQuestion,
    },
    /// Takes something out of the bin, or does a chore for it.
    ChangeBin {
        /// Whose.
        mailbox: MailboxId,
        /// How.
        change: crate::BinChange,
    },
}

/// What [`Request::ChangeFolder`] does.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum FolderChange {
    /// Makes a folder and its missing parents → [`Response::Folder`].
    Create {
        /// Full name.
        name: String,
        /// What for.
        purpose: FolderUse,
    },
    /// Renames a folder with all below it.
    Rename {
        /// Full name now.
        from: String,
        /// Full name then.
        to: String,
    },
    /// Removes a folder; its items are erased later.
    Discard {
        /// Full name.
        name: String,
    },
}

impl Request {
    /// Mailboxes that it is about: they are all in one store. Empty for what is about a spool.
    pub fn mailboxes(&self) -> Vec<MailboxId> {
        match self {
            Self::Folders { mailbox }
            | Self::Folder { mailbox, .. }
            | Self::Uids { mailbox, .. }
            | Self::Items { mailbox, .. }
            | Self::Changes { mailbox, .. }
            | Self::Body { mailbox, .. }
            | Self::Search { mailbox, .. }
            | Self::Quota { mailbox }
            | Self::CreateMailbox { mailbox, .. }
            | Self::BeginMailbox { mailbox, .. }
            | Self::DiscardFolder { mailbox, .. }
            | Self::DiscardMailbox { mailbox }
            | Self::RemoveMailbox { mailbox }
            | Self::CreateFolder { mailbox, .. }
            | Self::RenameFolder { mailbox, .. }
            | Self::RemoveFolder { mailbox, .. }
            | Self::Subscribe { mailbox, .. }
            | Self::Append { mailbox, .. }
            | Self::SetFlags { mailbox, .. }
            | Self::Copy { mailbox, .. }
            | Self::Move { mailbox, .. }
            | Self::Expunge { mailbox, .. }
            | Self::Remove { mailbox, .. }
            | Self::Marks { mailbox, .. }
            | Self::Sort { mailbox, .. }
            | Self::Thread { mailbox, .. }
            | Self::Keywords { mailbox, .. }
            | Self::ChangeFolder { mailbox, .. }
            | Self::CopyWithin { mailbox, .. }
            | Self::Emails { mailbox, .. }
            | Self::ChangeEmails { mailbox, .. }
            | Self::ObjectFolders { mailbox, .. }
            | Self::Objects { mailbox, .. }
            | Self::ObjectChanges { mailbox, .. }
            | Self::Bin { mailbox, .. }
            | Self::ChangeBin { mailbox, .. }
            | Self::ChangeObjects { mailbox, .. } => vec![*mailbox],
            Self::Act { request, .. } => request.mailboxes(),
            Self::Deliver { local, .. } | Self::DeliverOnce { local, .. } => {
                local.iter().map(|recipient| recipient.mailbox).collect()
            }
            Self::DeliverTo { local, .. } => {
                local.iter().map(|placed| placed.recipient.mailbox).collect()
            }
            Self::Archived { request, .. } => request.mailboxes(),
            Self::HandOver { mailbox, to, .. } => vec![*mailbox, *to],
            Self::Spool { .. }
            | Self::SpoolBody { .. }
            | Self::SpoolUpdate { .. }
            | Self::SpoolRetry { .. }
            | Self::SpoolRemove { .. }
            // they are for a named store
            | Self::Sweep
            | Self::Submissions(_)
            | Self::Archive(_)
            | Self::ChangeArchive(_)
            | Self::ChangeSubmission(_)
            | Self::Moving(_)
            | Self::Export(_) => Vec::new(),
        }
    }

    /// Level of the cluster from which on deliveries are remembered.
    pub const DELIVERIES_LEVEL: u32 = 2;
    /// Level of the cluster from which on [`Request::Remove`] is known.
    pub const REMOVE_LEVEL: u32 = 4;
    /// Level of the cluster from which on [`Request::BeginMailbox`] is known.
    pub const BEGIN_LEVEL: u32 = 6;
    /// Level of the cluster from which on [`Request::Sweep`] and what it follows are known.
    pub const SWEEP_LEVEL: u32 = 6;
    /// Level of the cluster from which on [`Request::Marks`], [`Request::Sort`] and [`Request::Thread`] are known.
    pub const SORT_LEVEL: u32 = 7;
    /// Most items in one [`Response::Marks`].
    pub const MAX_MARKS: usize = 20_000;
    /// Level of the cluster from which on [`Request::ChangeFolder`], [`Request::CopyWithin`] and [`Request::Keywords`] are known.
    pub const FOLDERS_LEVEL: u32 = 7;
    /// Level of the cluster from which on [`Request::DeliverTo`] is known.
    pub const PLACES_LEVEL: u32 = 9;
    /// Level of the cluster from which on there are events, tasks, notes and contacts.
    pub const OBJECTS_LEVEL: u32 = 10;
    /// Level of the cluster from which on there are emails, threads and uploads.
    pub const EMAILS_LEVEL: u32 = 11;
    /// Most objects in one [`Response::Objects`], and about as many in one [`Response::ObjectChanges`].
    pub const MAX_OBJECTS: usize = 5000;
    /// Bytes of objects in one [`Response::Objects`]; a larger one comes alone.
    pub const MAX_CONTENT: usize = 4 << 20;
    /// How often a message may be in a mailbox that is full.
    pub const MAX_COPIES: u32 = 4;
    /// Most items in one [`Response::Items`].
    pub const MAX_ITEMS: usize = 1000;
    /// Most items that one request may flag, copy, move or expunge; more are refused with
    /// [`Refusal::Limit`], and whoever asks does it in portions.
    pub const MAX_CHANGED: usize = 20_000;
    /// Most messages in one [`Request::Append`].
    pub const MAX_MESSAGES: usize = 1000;
    /// After so many changed items [`Response::Changes`] stops at a modseq and is repeated from there.
    pub const MAX_CHANGES: usize = 20_000;
}

/// A message to append.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct NewItem {
    /// The message.
    pub message: Message,
    /// Its flags.
    pub flags: Flags,
    /// INTERNALDATE.
    pub received: Timestamp,
}

/// A delivery report that goes out with a [`Request::SpoolUpdate`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Report {
    /// Into mailboxes of this store.
    pub local: Vec<LocalRecipient>,
    /// Into the spool, with the null sender.
    pub relay: Vec<RelayRecipient>,
    /// The report.
    pub message: Message,
}
