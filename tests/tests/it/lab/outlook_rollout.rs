//! Tests that the logon script for Outlook signs in with the ticket of a domain user.

mod powershell {
    use posthouse_tests::{
        clients::{run_scenario, wait_for_mapped_user},
        lab,
        node::{NodeOptions, TestNode},
    };

    use crate::node::outlook_rollout::scenario;

    #[test]
    fn logon_script_needs_no_password() {
        lab::run(|lab| async move {
            let node = TestNode::with(NodeOptions {
                extra_answers: lab.answers(),
                listen: Some("standard"),
                ..NodeOptions::default()
            })?;
            wait_for_mapped_user(&node, "alice").await?;
            let mut powershell = scenario(&node, "outlook_sso_scenario.ps1")?;
            run_scenario(&node, powershell.env("KRB5CCNAME", lab.kinit("alice").await?))
        });
    }
}
