//! Posts to a mailing list with two local members.

use anyhow::{Result, ensure};

use super::{
    Client, FinishedRound, Workload,
    client::{cli, items, record},
};
use crate::{
    checker::tally::Outcomes,
    cluster::{TIMEOUT, TestCluster, wait},
    load::{deliver, message},
};

struct MailingList {
    name: String,
    members: [String; 2],
    posted: Outcomes,
}

pub(super) fn set_up(cluster: &TestCluster, client: &Client) -> Result<Box<dyn Workload>> {
    let name = format!("all-{}", client.user);
    let members = [client.user.clone(), format!("second-{}", client.user)];
    client.add_user(&members[1])?;
    cli(cluster, &format!("mailing-list add {name} non_member_posts=allowed"))?;
    for member in &members {
        cli(cluster, &format!("mailing-list members {name} --add {member}@example.test"))?;
    }
    // A node that does not know all members yet would rightly skip one.
    for node in cluster.running() {
        wait(TIMEOUT, || {
            let known = cluster.node(node).json(["mailing-list", "members", &name])?;
            ensure!(items(&known)?.len() == members.len(), "{known}");
            Ok(())
        })?;
    }
    Ok(Box::new(MailingList { name, members, posted: Outcomes::new() }))
}

impl Workload for MailingList {
    fn operate(&mut self, client: &Client, id: &str) -> Result<()> {
        let mut smtp = client.endpoint()?.smtp(client.timeout)?;
        record(&mut self.posted, id, Ok(deliver(&mut smtp, &self.name, &message(id)).0))
    }

    fn check(&mut self, client: &Client, round: &mut FinishedRound<'_>) -> Result<()> {
        for member in &self.members {
            let received = client.subjects(member, "INBOX")?;
            round.report.tally("mailing list: copies for members", &self.posted, &received);
        }
        Ok(())
    }
}
