//! What the servers that receive our mail think of it: which of them ask for a pause, and which
//! refuse this server's identity or reputation.
//!
//! The queue reports each reply. The resulting state is kept in the directory, so that every node
//! can read it with [`pauses`] and [`refusals`].

mod destination;
mod ipv6;
mod pause;
mod refusal;
mod reply;
pub(crate) mod shared_entries;
mod shared_table;

pub use destination::{Destination, Provider};
pub(crate) use ipv6::Ipv6Identities;
pub use ipv6::{UnconfirmedIdentity, check_identity};
pub use pause::{Pause, pauses};
pub(crate) use pause::{Pauses, Wait};
pub(crate) use refusal::Refusals;
pub use refusal::{Refusal, refusals};
pub use reply::RefusalCause;
pub(crate) use reply::{ReplyClass, Throttle};
