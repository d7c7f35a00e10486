//! The findings about floating addresses.

use posthouse_alerts::{Finding, kind};
use posthouse_api_types::FloatingAddressView;

use crate::Health;

/// Reports floating addresses without a holder, and nodes that cannot hold them.
pub(super) async fn findings(health: &Health) -> Vec<Finding> {
    health.cluster.floating_addresses().await.iter().flat_map(site_findings).collect()
}

fn site_findings(view: &FloatingAddressView) -> Vec<Finding> {
    let address = format!("the floating address {} of site {}", view.address_list(), view.site);
    let unheld = |message, remedy| Finding::new(kind::ADDRESS_UNHELD, &view.site, message, remedy);
    if !view.active {
        let message = format!("{address} is inactive, because it was restored from a backup");
        let remedy = "Make sure that the original cluster is shut down. Then save the address \
            again under System › Cluster › Floating address, or remove it.";
        return vec![unheld(message, remedy)];
    }
    let mut all = Vec::new();
    // A site that this node cannot reach at all keeps its address, so its holder is merely unknown.
    let is_known = view.nodes.is_empty() || view.nodes.iter().any(|node| node.reachable);
    if view.holder.is_none() && is_known {
        let remedy = "Check under System › Cluster › Floating address that a node is eligible, \
            and that a majority of the site's nodes is running.";
        all.push(unheld(format!("no node holds {address}"), remedy));
    }
    // An unreachable node has a finding of its own.
    for node in view.nodes.iter().filter(|node| node.reachable) {
        if let Some(reason) = &node.reason {
            let message =
                format!("node {} ({}) cannot hold {address}: {reason}", node.id, node.host);
            let remedy = "Correct the cause, so that the address can fail over to this node.";
            let finding = Finding::new(kind::ADDRESS_INELIGIBLE, &node.host, message, remedy);
            all.push(finding.on_node(node.id));
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use posthouse_alerts::Severity::{Critical, Warning};
    use posthouse_api_types::FloatingAddressNode;

    use super::*;

    #[test]
    fn missing_holder_is_critical_unless_the_whole_site_is_unreachable() {
        let severities = |holder, reachable| {
            let reason = Some("it is draining".to_owned());
            let node = FloatingAddressNode {
                id: 1,
                host: "n1".into(),
                reachable,
                eligible: false,
                reason,
            };
            let view = FloatingAddressView {
                site: "main".into(),
                addresses: vec![[192, 0, 2, 1].into()],
                active: true,
                holder,
                nodes: vec![node],
                last_test: None,
            };
            Vec::from_iter(site_findings(&view).iter().map(|found| found.severity))
        };
        assert_eq!(severities(None, true), [Critical, Warning]);
        assert_eq!(severities(Some(1), true), [Warning]);
        assert!(severities(None, false).is_empty());
    }
}
