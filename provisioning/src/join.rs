//! Joins an existing cluster instead of creating a domain. All setup front ends share this
//! validation.

use posthouse_cluster::env::BoxFuture;

use crate::{Answers, ApplyError, InvalidAnswer};

/// Adds this node to the cluster that issued an invite code.
pub trait ClusterJoiner: Send + Sync + 'static {
    /// Sends a join request to the addresses in the code. An empty `site` selects the site of the
    /// responding node. `links` are the addresses (`host:port`) at which other nodes reach this
    /// one, and are detected automatically if empty. The error text tells the administrator what to
    /// do. After an error, the node is unchanged and the same code can be retried. `independent`
    /// declares the site a branch that must, or need not, work without its WAN link.
    fn join(
        &self,
        code: String,
        host: String,
        site: String,
        links: Vec<String>,
        independent: Option<bool>,
    ) -> BoxFuture<Result<JoinOutcome, String>>;
}

/// The result of a successful join.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JoinOutcome {
    /// The cluster name.
    pub cluster: String,
    /// The id assigned to this node.
    pub node: u64,
}

/// Validates the answers and joins the cluster.
pub async fn join(
    answers: &Answers,
    joiner: &dyn ClusterJoiner,
) -> Result<JoinOutcome, ApplyError> {
    let problems = answers.problems();
    if !problems.is_empty() {
        return Err(ApplyError::Invalid(problems));
    }
    let Some(code) = &answers.join else {
        let message = "the join code from `posthouse cluster invite` is missing".to_owned();
        return Err(ApplyError::Invalid(vec![InvalidAnswer { field: "join".to_owned(), message }]));
    };
    let host = answers.host.to_ascii_lowercase();
    let site = answers.site.trim().to_owned();
    joiner
        .join(code.expose().to_owned(), host, site, answers.links.clone(), answers.independent)
        .await
        .map_err(ApplyError::Join)
}
