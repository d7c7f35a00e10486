//! The tables of the single-word Bayes model, with which nothing is classified any more.
//!
//! The previous release still trains and reads them, so all replicas must keep them up to date
//! until [`Feature::SingleBayesModel`].

use crate::{
    Feature,
    machine::{
        bayes::Tables,
        context::{CommandContext, CommandResult},
    },
};

pub(in crate::machine) const FIRST_MODEL: Tables =
    Tables { name: "learnt", buckets: 1 << 18, max_tokens: 1_000 };

impl CommandContext<'_> {
    /// Returns whether samples for these tables are ignored.
    pub(in crate::machine) fn is_retired(&self, tables: Tables) -> CommandResult<bool> {
        Ok(tables == FIRST_MODEL && self.supports(Feature::SingleBayesModel)?)
    }

    /// The numbers of trained messages stay, because they show which domains need new training.
    pub(super) fn delete_first_bayes_model(&self) -> CommandResult<()> {
        Ok(self.db.execute_batch("delete from learnt_row; delete from learnt_message")?)
    }
}
