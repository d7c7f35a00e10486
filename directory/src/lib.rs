//! The replicated directory: domains, accounts, addresses, settings and nodes, and the state
//! machine of the domain group.
//!
//! All of this data is replicated to every node. Reads never wait, because lookups use an in-memory
//! index that is updated as commands are applied. All writes go through [`Directory::change`].
#![forbid(unsafe_code)]

mod account;
mod appearance;
mod audit;
mod booking;
mod change;
mod claim;
mod cluster;
mod deputies;
mod directory;
mod document;
mod entry;
mod from_source;
mod index;
mod keeping;
mod kept;
mod learnt;
mod leaver;
mod live;
mod machine;
mod mail_limits;
pub mod name;
mod networks;
mod person;
mod pickup;
mod publication;
mod relay;
mod resolve;
mod sending;
mod settings;
mod sharee;
mod shares;
mod sid;
mod submit;
#[cfg(test)]
mod testing;
mod times;

pub use account::*;
pub use appearance::{Allow, Appearance, Link};
pub use booking::Booking;
pub use change::*;
pub use cluster::*;
pub use deputies::Deputy;
pub use directory::{Directory, DirectoryOptions, Listing, PersonQuery, Update};
pub use document::Space;
pub use entry::{
    AccountView, AliasView, GroupView, KindView, OriginView, PersonEntry, ResourceView, StateView,
    UserView,
};
pub use from_source::{Forward, ForwardTo, FromSource, Writers};
pub use keeping::{Keeping, KeepingFor};
pub use kept::KeptMailbox;
pub use learnt::{Learnt, Lesson};
pub use leaver::{LeaverMail, LeaverPolicy, Succession};
pub use machine::{Beginning, COPY, agreed_level, begin, proposed_at};
pub use mail_limits::{Limited, MailLimits};
pub use networks::{NetworkGroup, network_names};
pub use person::{Person, PersonView};
pub use pickup::Pickup;
pub use publication::Publication;
pub use relay::{Relay, RelayDkim, RelayTls};
pub use resolve::{Resolution, ResolveStep, Target, Waiting};
pub use sending::SendAs;
pub use settings::*;
pub use sharee::{NoSharee, Sight};
pub use shares::{Access, Opened, Share};
pub use sid::Sid;
pub use times::{LocalTime, TimeRange, Times};
