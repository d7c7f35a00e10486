//! What its external directory says about a user, which no administrator can override.

use posthouse_api_types::DirectoryState;
use posthouse_auth::{Authenticator, Block, BlockKind};
use posthouse_cluster::Timestamp;
use posthouse_directory::{
    Account, AccountOrigin, AccountState, Directory, Feature, LocalState, SourceState,
};

use crate::{AccountError, AdminContext, Conflict};

/// The two states of a user, including this node's pending blocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UserStates {
    /// `None` for a local user.
    pub directory: Option<DirectoryState>,
    pub is_enabled_locally: bool,
}

impl UserStates {
    pub fn of(directory: &Directory, auth: &Authenticator, user: &Account, now: Timestamp) -> Self {
        let is_mapped = user.origin != AccountOrigin::Local;
        let Some(states) = is_mapped.then(|| directory.account_states(user.id)).flatten() else {
            let is_enabled_locally = directory.effective_state(user) == AccountState::Enabled;
            return Self { directory: None, is_enabled_locally };
        };
        let mut blocks = auth.blocks().of(user.id);
        blocks.retain(|block| block.disable_reason().is_some());
        let is_local = |block: &Block| matches!(block.kind, BlockKind::Disable { .. });
        let has_expired = user.user().is_some_and(|one| one.expires.is_some_and(|at| at <= now));
        let state = match states.source {
            SourceState::Enabled if !blocks.iter().all(is_local) => DirectoryState::Disabled,
            SourceState::Enabled if has_expired => DirectoryState::Expired,
            SourceState::Enabled if auth.source_access(user.id).missing_since.is_some() => {
                DirectoryState::Missing
            }
            SourceState::Enabled => DirectoryState::Enabled,
            SourceState::Disabled => DirectoryState::Disabled,
            SourceState::Removed => DirectoryState::Removed,
            SourceState::NotSelected => DirectoryState::NotSelected,
            SourceState::Shared => DirectoryState::Shared,
            SourceState::Linked => DirectoryState::Linked,
            SourceState::Unknown => DirectoryState::Unknown,
            SourceState::Disconnected => DirectoryState::Disconnected,
        };
        let is_enabled_locally =
            states.local == LocalState::Enabled && !blocks.iter().any(is_local);
        Self { directory: Some(state), is_enabled_locally }
    }
}

/// Refuses to enable a user whom the directory does not admit.
pub(crate) fn check_can_enable(context: &AdminContext, user: &Account) -> Result<(), AccountError> {
    let states = UserStates::of(&context.directory, &context.auth, user, context.env.clock.now());
    let (message, remedy) = match states.directory {
        None | Some(DirectoryState::Enabled | DirectoryState::Disconnected) => return Ok(()),
        // Without stored states, that of a locally disabled account is always unknown.
        Some(DirectoryState::Unknown) if !context.directory.supports(Feature::AccountStates) => {
            return Ok(());
        }
        // This puts the mailbox back in use. Nobody can sign in to it.
        Some(DirectoryState::Shared | DirectoryState::Linked) if !states.is_enabled_locally => {
            return Ok(());
        }
        Some(DirectoryState::Shared | DirectoryState::Linked) => (
            "the account is a shared or linked mailbox, which is disabled in the directory",
            "Give users access to the mailbox, or enable its entry in the directory.",
        ),
        Some(DirectoryState::Disabled) => (
            "the account is disabled in the directory",
            "Enable it in the directory first, and synchronise.",
        ),
        Some(DirectoryState::Expired) => (
            "the account has expired in the directory",
            "Change its expiry date in the directory first, and synchronise.",
        ),
        Some(DirectoryState::Removed | DirectoryState::Missing) => (
            "the account is no longer in the directory",
            "Restore its entry within the search base and the filter first, and synchronise.",
        ),
        Some(DirectoryState::NotSelected) => (
            "the account is not selected from the directory",
            "Select its entry in the directory connection first.",
        ),
        Some(DirectoryState::Unknown) => (
            "the account's state in the directory has not been read yet",
            "Synchronise the directory connection first.",
        ),
    };
    Err(AccountError::conflict(Conflict::Mapped, message, remedy))
}
