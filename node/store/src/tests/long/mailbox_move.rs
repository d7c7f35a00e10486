//! Tests mailbox moves between stores, with a mock directory that tracks only moves and a client
//! that writes continuously.

mod client;
mod crashes;
mod fencing;
mod large_mailboxes;
mod mock_cluster;
mod model;
mod rollback;
mod runner;
mod store_loss;

use crate::{MoveId, MoveStatus, MoveTransition, tests::*};
use client::RandomClient;
use mock_cluster::Fault;
pub(crate) use mock_cluster::MockCluster;
