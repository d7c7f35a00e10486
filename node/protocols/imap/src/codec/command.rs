//! Types for parsed commands. The names follow RFC 9051 §9 and the RFCs of the extensions.

use bytes::Bytes;
use posthouse_cluster::Timestamp;
use posthouse_store::{FlagChange, FolderUse, SortKey, ThreadAlgorithm};

use super::SequenceSet;

#[derive(Clone, Debug, PartialEq)]
pub struct TaggedCommand {
    pub tag: String,
    pub command: Command,
}

/// A client command. Mailbox names are not yet decoded: they are in modified UTF-7 or UTF-8, as
/// sent.
#[derive(Clone, PartialEq)]
#[allow(missing_docs)] // The variants and fields are defined by the RFCs.
pub enum Command {
    Capability,
    Noop,
    Logout,
    StartTls,
    /// The initial response (RFC 4959) is still in base64, and `=` denotes an empty one.
    Authenticate {
        mechanism: String,
        initial: Option<Vec<u8>>,
    },
    Login {
        user: String,
        password: String,
    },
    /// RFC 5161.
    Enable(Vec<String>),
    /// RFC 2971. Holds the client's name and version. Other fields are discarded.
    Id(String),
    Namespace,
    Select(SelectArgs),
    Create {
        mailbox: String,
        purpose: FolderUse,
    },
    Delete {
        mailbox: String,
    },
    Rename {
        from: String,
        to: String,
    },
    Subscribe {
        mailbox: String,
    },
    Unsubscribe {
        mailbox: String,
    },
    List(ListArgs),
    Lsub {
        reference: String,
        pattern: String,
    },
    Status {
        mailbox: String,
        items: Vec<StatusItem>,
    },
    /// RFC 4314.
    Acl {
        mailbox: String,
        acl: super::acl::AclCommand,
    },
    /// RFC 9208.
    GetQuota {
        root: String,
    },
    GetQuotaRoot {
        mailbox: String,
    },
    Append {
        mailbox: String,
        flags: Vec<String>,
        date: Option<Timestamp>,
        message: Bytes,
    },
    Idle,
    /// RFC 4978.
    Compress,
    Check,
    Close,
    Unselect,
    /// With a set of UIDs, the command is UID EXPUNGE (RFC 4315).
    Expunge {
        uids: Option<SequenceSet>,
    },
    Search {
        uid: bool,
        search: SearchArgs,
    },
    /// RFC 5256.
    Sort {
        uid: bool,
        keys: Vec<SortKey>,
        search: SearchArgs,
    },
    Thread {
        uid: bool,
        algorithm: ThreadAlgorithm,
        search: SearchArgs,
    },
    Fetch {
        uid: bool,
        set: SequenceSet,
        fetch: FetchArgs,
    },
    Store {
        uid: bool,
        set: SequenceSet,
        store: StoreArgs,
    },
    Copy {
        uid: bool,
        set: SequenceSet,
        mailbox: String,
    },
    Move {
        uid: bool,
        set: SequenceSet,
        mailbox: String,
    },
}

impl std::fmt::Debug for Command {
    /// Writes only the command name, because arguments may contain secrets.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.name())
    }
}

impl Command {
    /// Returns the command name for logs and metrics.
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Capability => "CAPABILITY",
            Self::Noop => "NOOP",
            Self::Logout => "LOGOUT",
            Self::StartTls => "STARTTLS",
            Self::Authenticate { .. } => "AUTHENTICATE",
            Self::Login { .. } => "LOGIN",
            Self::Enable(_) => "ENABLE",
            Self::Id(_) => "ID",
            Self::Namespace => "NAMESPACE",
            Self::Select(select) if select.read_only => "EXAMINE",
            Self::Select(_) => "SELECT",
            Self::Create { .. } => "CREATE",
            Self::Delete { .. } => "DELETE",
            Self::Rename { .. } => "RENAME",
            Self::Subscribe { .. } => "SUBSCRIBE",
            Self::Unsubscribe { .. } => "UNSUBSCRIBE",
            Self::List(_) => "LIST",
            Self::Lsub { .. } => "LSUB",
            Self::Status { .. } => "STATUS",
            Self::Acl { .. } => "ACL",
            Self::GetQuota { .. } => "GETQUOTA",
            Self::GetQuotaRoot { .. } => "GETQUOTAROOT",
            Self::Append { .. } => "APPEND",
            Self::Idle => "IDLE",
            Self::Compress => "COMPRESS",
            Self::Check => "CHECK",
            Self::Close => "CLOSE",
            Self::Unselect => "UNSELECT",
            Self::Expunge { .. } => "EXPUNGE",
            Self::Search { .. } => "SEARCH",
            Self::Sort { .. } => "SORT",
            Self::Thread { .. } => "THREAD",
            Self::Fetch { .. } => "FETCH",
            Self::Store { .. } => "STORE",
            Self::Copy { .. } => "COPY",
            Self::Move { .. } => "MOVE",
        }
    }
}

/// The arguments of SELECT and EXAMINE.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[allow(missing_docs)]
pub struct SelectArgs {
    pub mailbox: String,
    pub read_only: bool,
    /// RFC 7162 §3.1.8.
    pub condstore: bool,
    pub qresync: Option<QresyncArgs>,
}

/// The QRESYNC parameter (RFC 7162 §3.2.5). The sequence match data is ignored, because the store
/// remembers expunged UIDs.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs)]
pub struct QresyncArgs {
    pub uid_validity: u32,
    pub modseq: u64,
    pub known_uids: Option<SequenceSet>,
}

/// The arguments of LIST (RFC 5258, 5819, 6154).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[allow(missing_docs)]
pub struct ListArgs {
    pub reference: String,
    pub patterns: Vec<String>,
    pub only_subscribed: bool,
    pub recursive_match: bool,
    pub only_special_use: bool,
    pub return_subscribed: bool,
    pub return_status: Option<Vec<StatusItem>>,
}

/// A STATUS data item.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum StatusItem {
    Messages,
    Recent,
    UidNext,
    UidValidity,
    Unseen,
    Deleted,
    Size,
    HighestModSeq,
    AppendLimit,
}

impl StatusItem {
    /// All items with their protocol names.
    pub const ALL: &[(Self, &str)] = &[
        (Self::Messages, "MESSAGES"),
        (Self::Recent, "RECENT"),
        (Self::UidNext, "UIDNEXT"),
        (Self::UidValidity, "UIDVALIDITY"),
        (Self::Unseen, "UNSEEN"),
        (Self::Deleted, "DELETED"),
        (Self::Size, "SIZE"),
        (Self::HighestModSeq, "HIGHESTMODSEQ"),
        (Self::AppendLimit, "APPENDLIMIT"),
    ];
}

/// The arguments of FETCH.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[allow(missing_docs)]
pub struct FetchArgs {
    pub items: Vec<FetchItem>,
    pub changed_since: Option<u64>,
    pub vanished: bool,
}

/// The byte range of a section from `offset` to `offset + length`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs)]
pub struct PartialRange {
    pub offset: u32,
    pub length: u32,
}

/// A FETCH data item.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum FetchItem {
    Envelope,
    Flags,
    InternalDate,
    Rfc822,
    Rfc822Header,
    Rfc822Text,
    Rfc822Size,
    /// BODY without a section.
    Body,
    BodyStructure,
    Uid,
    ModSeq,
    Section {
        section: Section,
        partial: Option<PartialRange>,
        peek: bool,
    },
    /// RFC 3516.
    Binary {
        part: Vec<u32>,
        partial: Option<PartialRange>,
        peek: bool,
    },
    BinarySize {
        part: Vec<u32>,
    },
}

/// The section specification between the brackets of `BODY[…]`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[allow(missing_docs)]
pub struct Section {
    pub part: Vec<u32>,
    pub text: SectionText,
}

/// RFC 9051 `section-text`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum SectionText {
    #[default]
    All,
    Header,
    HeaderFields {
        names: Vec<String>,
        not: bool,
    },
    Text,
    Mime,
}

/// The arguments of STORE.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs)]
pub struct StoreArgs {
    pub change: FlagChange,
    pub silent: bool,
    pub flags: Vec<String>,
    pub unchanged_since: Option<u64>,
}

/// The arguments of SEARCH.
#[derive(Clone, Debug, PartialEq)]
#[allow(missing_docs)]
pub struct SearchArgs {
    /// `None` if the command has no RETURN options.
    pub options: Option<SearchOptions>,
    pub key: SearchKey,
    /// Whether the criteria contain a MODSEQ key.
    pub uses_modseq: bool,
}

/// The RETURN options (RFC 4731, 5182).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[allow(missing_docs)]
pub struct SearchOptions {
    pub min: bool,
    pub max: bool,
    pub all: bool,
    pub count: bool,
    pub save: bool,
}

/// RFC 9051 `search-key`, normalised to a small number of forms.
#[derive(Clone, Debug, PartialEq)]
#[allow(missing_docs)]
pub enum SearchKey {
    All,
    And(Vec<SearchKey>),
    /// Matches if any of the keys matches.
    Or(Vec<SearchKey>),
    Not(Box<SearchKey>),
    Sequence(SequenceSet),
    Uid(SequenceSet),
    System(u8),
    Keyword(String),
    Header(String, String),
    Body(String),
    Text(String),
    Larger(u32),
    Smaller(u32),
    ReceivedSince(Timestamp),
    ReceivedBefore(Timestamp),
    SentSince(Timestamp),
    SentBefore(Timestamp),
    ModSeq(u64),
}
