//! The commands of the domain group, with their outcomes and errors.

use posthouse_cluster::Timestamp;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::{
    Account, AccountId, AccountMerge, AccountState, Actor, AuditAction, AuditDetails, Document,
    DocumentKey, DocumentSpace, Domain, DomainId, HostedAddress, Invite, InviteId, JoinInfo,
    JoinedNode, MailboxMove, ManualAddressing, MembershipState, MoveState, NodeInfo, NodeInfoV1,
    PasswordVerifier, Rights, RuleAddressing, SettingChange, SourceId, SourceSpec, StoreId,
    StoreInfo, StoreInfoV1, TrainingSample, UserSample,
};

/// A change together with all inputs needed to apply it deterministically.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Proposal {
    /// The idempotency key.
    pub id: u128,
    /// The time at which the change was proposed.
    pub at: Timestamp,
    pub actor: Actor,
    pub change: Change,
}

/// A change to the directory. A `Put` variant creates the object if its id is new, and replaces it
/// otherwise. A variant's position is its tag on the wire, so new variants must be appended.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Change {
    /// Applies several changes atomically.
    All(Vec<Change>),
    /// Creates or replaces a domain. If the name differs, the domain is renamed and the old name
    /// becomes an alias.
    PutDomain(Domain),
    /// Removes a domain that has no accounts.
    RemoveDomain(DomainId),
    /// Creates or replaces an account. A renamed user keeps the mailbox, and keeps the old address
    /// as an additional one. `password: None` keeps the current verifier. The store is honoured
    /// only for a new user, where `None` selects the least loaded store; an existing mailbox moves
    /// only through [`Change::PutMove`].
    PutAccount(Box<Account>),
    /// Removes an account. The caller is responsible for its mailbox. The last full administrator
    /// cannot be removed.
    RemoveAccount(AccountId),
    /// Sets a local user's password.
    SetPassword { account: AccountId, verifier: PasswordVerifier },
    /// Enables or disables an account. It cannot enable one that its source has disabled;
    /// see [`crate::AccountStates`].
    SetState { account: AccountId, state: AccountState },
    /// Sets the rights assigned directly to an account. The last full administrator cannot be
    /// demoted.
    SetRights { account: AccountId, rights: Rights },
    /// Sets one setting.
    Set(SettingChange),
    /// Creates or replaces a source.
    PutSource(Box<SourceSpec>),
    /// Removes a source. Its accounts are disabled but not removed.
    RemoveSource(SourceId),
    /// Applies the result of a source sync: accounts to create, update or disable. Unlike other
    /// changes, it is not refused because of a conflict; the affected account is stored without the
    /// conflicting name or address. See [`SyncBatch`].
    Sync(Box<SyncBatch>),
    /// Records the progress and status of a source sync.
    SourceProgress {
        source: SourceId,
        /// A cookie or watermark that is opaque to the directory.
        watermark: Option<Vec<u8>>,
        /// The error text of the last sync, or empty if it succeeded.
        problem: String,
    },
    /// Only replayed from old logs; use [`Change::PutNode`].
    PutNodeV1(NodeInfoV1),
    /// Only replayed from old logs; use [`Change::PutStore`].
    PutStoreV1(StoreInfoV1),
    /// Stores or replaces an encrypted blob, such as a keytab or certificates. See the `auth`
    /// crate.
    PutSecret {
        /// The name of the secret, such as `keytab`.
        name: String,
        /// The encrypted value, at most 1 MiB.
        ciphertext: Vec<u8>,
    },
    /// Stores or removes an ephemeral entry: expiring authentication state (sessions, lockouts, the
    /// replay cache) that is opaque to the directory.
    PutEphemeral {
        /// The namespace, such as `session`.
        space: String,
        key: Vec<u8>,
        /// The value. `None` removes the entry.
        value: Option<Vec<u8>>,
        /// The time at which the entry becomes invalid and can be purged by
        /// [`Change::PurgeExpired`].
        expires: Timestamp,
        /// Whether to fail with [`ChangeRefusedError::Exists`] if the key already exists.
        only_new: bool,
    },
    /// Adds an audit entry without changing anything else, for example for an administrator login
    /// or an export.
    Audit(String),

    /// Creates or replaces a node. It never reinstates a removed node.
    PutNode(NodeInfo),
    /// Creates or replaces a store, including its home node, replicas and target replica count.
    PutStore(StoreInfo),
    /// Creates an invitation.
    PutInvite(Invite),
    /// Revokes an invitation that has not been used.
    RevokeInvite(InviteId),
    /// Admits a node with an invitation and assigns it an id and a store
    /// ([`ChangeOutcome::joined`]). Repeating the join with the same invitation and key returns the
    /// same result.
    Join(Box<JoinInfo>),
    /// Records the details that a node reports at startup. It is refused for a removed node.
    NodeReport {
        id: u64,
        /// The addresses of the node port, as `host:port`.
        links: Vec<String>,
        /// The SHA-256 hash of the node's public key. `None` keeps the current one.
        key: Option<Vec<u8>>,
        /// The node's software version.
        version: String,
        /// The highest level that the node supports.
        level: u32,
    },
    /// Moves a node to another site.
    SetSite { node: u64, site: String },
    /// Makes a node active or draining. Use [`Change::RemoveNode`] to remove it.
    SetNodeState { node: u64, state: MembershipState },
    /// Removes a node permanently, drops its replicas and gives its stores another home node.
    /// Unless forced, it is refused if a store with mailboxes has no replica on another member. If
    /// forced, those mailboxes are lost and are recreated in other stores.
    RemoveNode {
        id: u64,
        /// Whether to proceed even if mailboxes are lost.
        force: bool,
    },
    /// Raises the cluster level. It is refused while any member does not support the new level.
    SetLevel(u32),
    /// Records which store holds a mailbox. The data itself is moved by [`Change::PutMove`].
    SetStore { account: AccountId, store: StoreId },
    /// Retires a store. It accepts no new mailboxes and is removed once it is empty.
    RetireStore(StoreId),
    /// Removes a retired store that has no mailboxes. Its id is never reused.
    RemoveStore(StoreId),
    /// Requests a mailbox move to another store.
    PutMove(MailboxMove),
    /// Advances a mailbox move. `Done` also assigns the mailbox to the target store.
    MoveState { id: u128, state: MoveState },
    /// Works like [`Change::PutAccount`], but creates a new user's mailbox in `site` if that site
    /// has a store.
    PutAccountIn { account: Box<Account>, site: String },

    /// Creates, replaces or removes a document: at most 256 KiB of JSON, which the state machine
    /// does not interpret.
    PutDocument {
        space: DocumentSpace,
        /// The key, at most 256 bytes. See [`DocumentSpace`] for the key formats.
        key: Vec<u8>,
        /// The JSON text. `None` removes the document.
        value: Option<String>,
    },

    /// A precondition that fails the enclosing [`Change::All`] if the account has been modified or
    /// removed since it was read.
    IfUnchanged {
        account: AccountId,
        /// The value of [`Account::changed`] when the account was read.
        changed: Timestamp,
    },
    /// Adds and removes group members without affecting the other members. Adding an existing
    /// member or removing a non-member has no effect.
    EditMembers { group: AccountId, add: Vec<AccountId>, remove: Vec<AccountId> },

    /// Purges a batch of the ephemeral entries that had expired by the given time. No other
    /// change purges entries implicitly, because the proposer's clock may be wrong.
    PurgeExpired(Timestamp),

    /// Shows an account in the address book, or hides it.
    SetPublished { account: AccountId, published: bool },

    /// Trains the Bayes filter with at most [`TrainingSample::MAX`] messages that users have
    /// classified.
    Train(Vec<TrainingSample>),

    /// A precondition that fails the enclosing [`Change::All`] unless the source exists and has
    /// this [`SourceSpec::watermark`].
    IfWatermark { source: SourceId, watermark: Option<Vec<u8>> },

    /// Adds to the numbers of messages that a domain's users have marked as ham and as spam.
    CountSpamMarkings { domain: DomainId, added: [u32; 2] },

    /// A condition that fails the enclosing [`Change::All`] if the domain has more than `max` users
    /// after the preceding changes.
    IfUsersAtMost { domain: DomainId, max: u32 },

    /// Removes documents that the stores of their mailboxes have taken over, without audit entries.
    ReleaseDocuments { space: DocumentSpace, keys: Vec<Vec<u8>> },

    /// Adds an audit entry with objects and values, for a change outside the directory.
    AuditAction(Box<AuditAction>),

    /// A precondition that fails the enclosing [`Change::All`] unless the document has this text,
    /// or is absent for `None`.
    IfDocument { space: DocumentSpace, key: Vec<u8>, value: Option<String> },

    /// A precondition that fails the enclosing [`Change::All`] unless this is the sequence number of
    /// the latest audit entry.
    IfLastAudit(u64),

    /// Takes an address from an account, so that a later change can give it to another one. An
    /// alias is removed, and a disabled user is renamed. See [`crate::AddressTenure::obstacle`].
    ReleaseAddress { account: AccountId, address: HostedAddress },
    /// Replaces what an administrator has chosen for a mapped account. The account must have the
    /// primary address. It is refused if the account's name is taken in the domain.
    SetManualAddressing { account: AccountId, manual: ManualAddressing },
    /// Replaces what the rules have decided for a mapped account, which gains the generated
    /// addresses. It is refused if one of them is taken. If the account's name is taken in the
    /// domain, the account stays where it is, with a conflict. Before the [`Change::Sync`] that
    /// creates the account, only the domain can be set.
    SetRuleAddressing { account: AccountId, rules: RuleAddressing },
    /// Merges pairs of accounts, none of which may occur twice. Each change reads all documents
    /// once.
    Merge(Vec<AccountMerge>),
    /// Unlinks an account from its directory entry, which becomes a [`crate::FormerEntry`]. The
    /// account loses its [`crate::SourceAttributes`] and its login names, has no password, and
    /// stays disabled if it was.
    MakeLocal(AccountId),

    /// Works like [`Change::Train`], but skips the samples that exceed their user's quota or that
    /// the training of other users contradicts.
    TrainByUsers(Vec<UserSample>),
    /// Halves the counts of each class, ham and spam, that then keeps at least `keep` messages. It
    /// has no effect until [`crate::BayesTable::HALF_LIFE`] has passed since the previous time.
    FadeTraining { domain: DomainId, keep: [u32; 2] },

    /// A condition that fails the enclosing [`Change::All`] with [`ChangeRefusedError::NoEffect`] if
    /// the preceding changes have only stored what was there. See [`crate::observe_writes`].
    IfAltered,

    /// Queues the event for the end of a backup.
    EndBackup(crate::BackupEnd),
    /// Removes the events of an alert channel up to the number `through`.
    AcknowledgeEvents { channel: Uuid, through: u64 },
}

impl Change {
    /// Returns the change that stores a document.
    pub fn put<T: Document>(key: T::Key, document: &T) -> Self {
        Self::put_or_remove(key, Some(document))
    }

    /// Returns the change that removes a document.
    pub fn remove<T: Document>(key: T::Key) -> Self {
        Self::put_or_remove::<T>(key, None)
    }

    /// Returns the change that stores a document, or removes it for `None`.
    pub fn put_or_remove<T: Document>(key: T::Key, document: Option<&T>) -> Self {
        let value = document.and_then(|document| serde_json::to_string(document).ok());
        Self::PutDocument { space: T::SPACE, key: key.encode(), value }
    }

    /// Returns the change that stores a document, or removes it if it equals the default.
    pub fn put_unless_default<T: Document + Default + PartialEq>(
        key: T::Key,
        document: &T,
    ) -> Self {
        Self::put_or_remove(key, (*document != T::default()).then_some(document))
    }
}

/// The result of a source sync, or a part of it. Applying a batch is idempotent.
///
/// **Upserts** are matched by the `source` and `key` of [`crate::AccountOrigin::Mapped`]. An
/// existing account with that key is updated and keeps its id, regardless of the upsert's id.
/// Otherwise the account is created with the upsert's id. Group members may refer to the ids of
/// upserts in the same batch, which are rewritten when an upsert matches an existing account, or to
/// ids that arrive in a later batch.
///
/// Data that the source does not provide is preserved: rights, quotas, the store, the description,
/// and addresses that an administrator added. A new name or primary address is a rename, and the
/// old address keeps working. `state` is the [`crate::SourceState`], in its encoded form.
///
/// **Collisions** never fail the batch. The account that already has a name or address keeps it,
/// whether it is local or mapped. The upserted account is stored without the conflicting address,
/// login name or principal. If its *name* is taken or invalid, it keeps its present name, or else is
/// stored disabled under a placeholder name such as `anna~5d41402a`. Each collision is listed in
/// [`ChangeOutcome::collisions`] and by [`crate::Directory::collisions`], and is resolved
/// automatically as soon as the name is free.
///
/// A batch must stay within [`SyncBatch::MAX_ACCOUNTS`] and 4 MiB. Only the last batch of a sync
/// should carry `watermark`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SyncBatch {
    /// The source, which must exist.
    pub source: SourceId,
    /// The accounts to create or update.
    pub upserts: Vec<Account>,
    /// The accounts that have been removed from the source. Each is disabled with the given reason
    /// and is never removed. Unknown accounts and accounts of other sources are ignored.
    pub disables: Vec<(AccountId, String)>,
    /// The new watermark. `None` keeps the current one.
    pub watermark: Option<Vec<u8>>,
    /// The error text of the source, or empty if it is healthy. `None` keeps the current text.
    pub problem: Option<String>,
}

impl SyncBatch {
    /// The maximum number of upserts and disables in one batch.
    pub const MAX_ACCOUNTS: usize = 2_000;
}

/// A mapped account that could not be stored exactly as its source defines it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Collision {
    pub account: AccountId,
    /// The account's name in the source.
    pub name: String,
    /// One sentence for each problem.
    pub problems: Vec<String>,
}

/// The result of a successful change.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeOutcome {
    /// The mapped accounts in this change that could not be stored exactly as their source defines
    /// them.
    pub collisions: Vec<Collision>,
    /// The ids assigned to the node, if the change was a join.
    pub joined: Option<JoinedNode>,
}

/// An entry of the audit log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditEntry {
    /// The position in the log, in ascending order.
    pub sequence: u64,
    pub at: Timestamp,
    pub actor: Actor,
    /// A description of the change, without secrets.
    pub text: String,
    /// Stored in a column of its own, so that the encoding of the entry is unchanged.
    #[serde(skip)]
    pub details: AuditDetails,
}

/// The reason why a change was refused. Nothing was changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum ChangeRefusedError {
    /// A name or address belongs to another account.
    #[error("{address} belongs to {owner} already")]
    AddressTaken {
        address: String,
        /// The name of the account that owns the address.
        owner: String,
    },
    /// A domain with this name already exists.
    #[error("the domain {0} already exists")]
    DomainTaken(String),
    /// The name is empty, is too long, or contains invalid characters.
    #[error("{0:?} is not a valid name")]
    BadName(String),
    /// No object with this id exists.
    #[error("there is no such {0}")]
    NotFound(String),
    /// The domain still has accounts.
    #[error("the domain still has accounts ({0})")]
    DomainInUse(u64),
    /// The change would leave no full administrator.
    #[error("this is the last full administrator")]
    LastAdministrator,
    /// Exactly one domain must be primary.
    #[error("the primary domain cannot be deleted; make another domain primary first")]
    PrimaryDomain,
    /// An ephemeral entry, invitation or move with this key already exists.
    #[error("the entry already exists")]
    Exists,
    /// A value is out of range or too long. The text identifies the value.
    #[error("{0}")]
    Invalid(String),
    #[error("this invitation is unknown; create a new one")]
    InviteUnknown,
    /// Another node has already used the invitation.
    #[error("this invitation has already been used by node {0}; create a new one")]
    InviteUsed(u64),
    #[error("this invitation has expired; create a new one")]
    InviteExpired,
    /// An administrator has revoked the invitation.
    #[error("this invitation was revoked by an administrator; create a new one")]
    InviteRevoked,
    /// The invitation is for another host.
    #[error("this invitation is valid only for the host {0}")]
    InviteHost(String),
    /// Another member already has this host name.
    #[error("{host} is already node {node}; remove that node first or use another host name")]
    HostTaken {
        host: String,
        /// The node that has the host name.
        node: u64,
    },
    /// A current or former member has this key.
    #[error("node {0} already uses this key; each node needs its own key")]
    KeyTaken(u64),
    /// The node has been removed permanently.
    #[error("node {0} was removed from the cluster and cannot rejoin under its old identity")]
    NodeRemoved(u64),
    /// Mailboxes would be lost; the text names the stores.
    #[error("{0}")]
    WouldLoseMailboxes(String),
    /// The change would leave no active node.
    #[error("this is the last node of the cluster that is not being drained")]
    LastNode,
    /// The change requires a higher cluster level.
    #[error(
        "this change requires cluster level {needed}, but the cluster is at level {agreed}: \
         update all nodes to a version that supports it"
    )]
    LevelTooLow {
        /// The level that the change requires.
        needed: u32,
        /// The current cluster level.
        agreed: u32,
    },
    /// Some members do not support the level, or it is lower than the current cluster level.
    #[error("the cluster level cannot be set to {level}: {reason}")]
    BadLevel { level: u32, reason: String },
    /// The store's current state does not allow the operation. The text gives the reason.
    #[error("{0}")]
    StoreInUse(String),
    /// The mailbox is already being moved.
    #[error("the mailbox of {0} is already being moved")]
    MoveInProgress(String),
    /// The state transition is not valid for a mailbox move.
    #[error("a mailbox move cannot change from {from} to {to}")]
    InvalidMoveTransition { from: String, to: String },
    /// The account or document has been modified since the caller read it.
    #[error("this item was modified by another request in the meantime")]
    ConcurrentModification,
    /// The result of [`Change::IfAltered`], which [`crate::Directory`] reports as a success.
    #[error("the change has no effect")]
    NoEffect,
    /// Another object of the same kind has this name.
    #[error("the {kind} {name:?} already exists")]
    NameTaken { kind: String, name: String },
}

/// The reason why a change was refused or its outcome is unknown.
#[derive(Clone, Debug, thiserror::Error)]
pub enum ChangeError {
    /// The change was refused, and nothing was changed.
    #[error(transparent)]
    Refused(#[from] ChangeRefusedError),
    /// No response arrived in time. The change may or may not take effect, so the caller must check
    /// before it retries.
    #[error("the configuration cannot be changed at the moment: {0}")]
    Unavailable(String),
    /// A disk failed, or the disk of the remote leader is full.
    #[error("storage failed: {0}")]
    Storage(String),
    /// This node cannot reach a quorum, so the directory is read-only. Nothing was changed, and the
    /// caller may retry. The text is empty or names the unreachable nodes, such as
    /// ` (node 2 does not answer)`.
    #[error(
        "settings are read-only at the moment: this node cannot reach a quorum of the \
         cluster{0}; nothing was changed"
    )]
    NoQuorum(String),
    /// The disk of this node is full. Nothing was changed, and the directory can still be read.
    #[error("storage failed: the disk is full")]
    DiskFull,
}

/// Generates an id for a new object. The proposer chooses ids, not the state machine.
pub fn new_id() -> Uuid {
    Uuid::now_v7()
}
