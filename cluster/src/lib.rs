//! Raft consensus between nodes. This crate is independent of mail and users.
//!
//! Start at [`Node`], which owns the durable log that all groups of a node share. A [`Group`] is
//! one Raft group, which replicates a [`StateMachine`]. openraft is an implementation detail: none
//! of its types is public. Methods that call it return boxed futures, because an `async fn` is
//! compiled in each calling crate, which would compile openraft again there and multiply build
//! times.
//!
//! The clock, disk, randomness and task spawning are injected ([`env`]), so that a cluster can be
//! simulated from a seed.
#![forbid(unsafe_code)]

/// The highest feature level that this release supports. A kind of command is proposed only after
/// all nodes have agreed on its level.
///
/// 1. Single-node features.
/// 2. The distributed domain.
/// 3. Mailbox moves.
/// 4. Documents; directory sources other than Active Directory.
/// 5. Concurrent changes by two administrators; local parts longer than 64 bytes.
/// 6. Mailboxes that outlive the source or target store of their move; login state that a single
///    wrong clock cannot expire.
/// 7. Real-world mail handling: additional fields in settings, commands and spool entries.
/// 8. Real-world directories: the directory determines who owns an address, and supplies data other
///    than accounts.
/// 9. Mail filtering: delivery to folders other than INBOX, and spam training data.
/// 10. Events, tasks, notes and contacts.
/// 11. Stable message and thread ids, uploads, held mail, and webmail state.
/// 12. Recoverable items, the archive, scheduled backups and migration.
/// 13. Administration restricted to networks.
/// 14. Deletions that name the folders to which their actor has just copied messages.
/// 15. Scheduled messages in backups, and domains that are exempt from DANE.
/// 16. The client host name, floating addresses, trusted proxies and alert channels.
/// 17. ActiveSync devices and published free/busy information.
/// 18. The quarantine.
/// 19. Further filter controls, and the built-in virus scanner.
/// 20. Disclaimers, and the language of notices.
/// 21. Mailing lists.
/// 22. Collection from provider mailboxes.
/// 23. Holding the queue, sending windows, retry intervals and the conversion of attachments.
/// 24. NNTP.
/// 25. Limits of a domain, and the HTTP proxy.
/// 26. Push subscriptions.
/// 27. Changes to the results of email queries.
/// 28. Exchange Web Services: its switch and the data that clients store.
/// 29. Compressed message bodies and backups.
/// 30. The guarded time, by which data expires.
/// 31. Renewal of synchronisation states after a store has lost changes.
/// 32. DKIM signing that does not depend on the name servers.
/// 33. Holding spam instead of forwarding it to external addresses.
/// 34. Skipping a log entry that cannot be applied.
/// 35. Deliveries that the sender may repeat.
/// 36. Checks for releases, and the maintenance window.
/// 37. The networks from which web pages try Kerberos automatically.
/// 38. The built-in DNS resolver.
/// 39. The ACME challenge http-01.
/// 40. Stored addresses that follow their accounts.
/// 41. Drafts that keep their ids.
/// 42. Invitations that carry attachments as MIME parts.
/// 43. Earlier versions of objects, for merging concurrent edits.
/// 44. Reading a mailbox without its private messages.
/// 45. The sites of users and rooms.
/// 46. The sites of stores, and the handover between two nodes.
/// 47. Blocks that a site without a quorum has imposed on accounts.
/// 48. Documents in the store of their mailbox.
/// 49. API tokens, and the help desk role.
/// 50. TLS policies, mail flow rules with a scope, and journaling.
/// 51. Removal of a message from all mailboxes.
/// 52. Audit entries with values.
/// 53. Named senders of groups, and dynamic groups.
/// 54. Rules and journaling for mail that the server generates.
/// 55. Services and ports that are set in the admin console.
/// 56. Restrictions for single users and rooms, the default calendar permission, and quota warnings.
/// 57. Options for backups, logs, block lists and old devices.
/// 58. Recurring bookings with conflicts, and senders without a disclaimer.
/// 59. The administrators' quarantine summary.
/// 60. Migrations from EWS, and of the settings of a mailbox.
/// 61. Assignments, notes and shared settings of a team inbox.
/// 62. Subscriptions to Internet calendars.
/// 63. Working hours and the birthday calendar.
/// 64. Persistent webmail sessions, options of delegates, and importance in message lists.
/// 65. Web Push for other mailboxes, and their management by users with full access.
/// 66. Greylisting.
/// 67. Training of the linear spam model.
/// 68. Sealed directory connections, the state that a directory reports, and more address book attributes.
pub const LEVEL: u32 = 68;

#[cfg(test)]
extern crate self as posthouse_cluster;

#[cfg(test)]
#[path = "../tests/it/common.rs"]
mod common;

mod backoff;
pub mod ca;
mod copy_rate;
pub mod env;
mod error;
pub mod failpoint;
#[doc(hidden)]
pub mod fuzz;
mod group;
mod ids;
pub mod join;
pub mod link;
mod log;
mod machine;
pub mod network;
mod node;
#[cfg(test)]
mod order;
pub mod placement;
mod raft;
mod secret;
pub mod sim;
pub mod sqlite;
pub mod supervisor;
mod tls;
pub mod watch;

pub use backoff::Backoff;
pub use copy_rate::CopyRateLimiter;
pub use env::{Environment, Timestamp};
pub use error::OpenError;
pub use group::{
    Group, GroupSpec, GroupState, GroupStatus, LogEnd, MemberStatus, Members, MembershipError,
    ProposeError, leader_change::LEADER_CHANGE_TIMEOUT,
};
pub use ids::{GroupId, NodeId};
pub use machine::{
    AppliedPosition, Command, CompletenessCheck, FailedEntry, MachineError, SchemaVersion,
    SnapshotJob, StateMachine, variant_name,
};
pub use node::{ForceError, ForceReport, Node, NodeOptions, SkipError, SkipPlan};
pub use raft::snapshot::SnapshotProgress;
pub use secret::DirSecret;
