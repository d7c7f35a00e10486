//! Reads the Bayes statistics.

use posthouse_cluster::MachineError;

use super::Directory;
use crate::{BayesTable, DomainId, machine::read_bayes_table};

impl Directory {
    /// Returns the Bayes statistics of a domain, or `None` if it has not been trained.
    pub async fn bayes_table(&self, domain: DomainId) -> Result<Option<BayesTable>, MachineError> {
        self.readers().read(move |db| read_bayes_table(db, domain)).await
    }
}
