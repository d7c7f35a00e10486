//! Tests that take minutes.

pub(super) mod mailbox_move;
