//! Tests device management on a real node: the command line decides, and a phone observes it.

use anyhow::{Context, Result};
use posthouse_activesync::wbxml::{
    self, Element,
    tags::{folders, provision, settings},
};
use posthouse_tests::{dav::DavClient, node::TestNode};

/// A phone of the user `anna`. Its messages are ASCII, so that they can be sent as text.
struct Phone {
    http: DavClient,
    id: &'static str,
    policy_key: String,
}

impl Phone {
    fn new(node: &TestNode, id: &'static str) -> Result<Self> {
        Ok(Self { http: DavClient::new(node, Vec::new(), "anna")?, id, policy_key: "0".into() })
    }

    /// Returns the response document, or else the HTTP status.
    fn send(&self, command: &str, request: &Element) -> Result<Result<Element, u16>> {
        let path = format!(
            "/Microsoft-Server-ActiveSync?Cmd={command}&User=anna&DeviceId={}&DeviceType=iPhone",
            self.id
        );
        let headers =
            ["MS-ASProtocolVersion: 16.1", &format!("X-MS-PolicyKey: {}", self.policy_key)];
        let body = String::from_utf8(wbxml::encode(request))?;
        let response = self.http.send("POST", &path, &headers, &body)?;
        Ok(match response.status {
            200 => Ok(wbxml::decode(response.text.into()).ok().context("invalid WBXML")?),
            status => Err(status),
        })
    }

    /// Returns the status of FolderSync, or else the HTTP status.
    fn status(&self) -> Result<u16> {
        match self.send("FolderSync", &folders::FolderSync.of([folders::SyncKey.text(0)]))? {
            Ok(response) => response.parse(folders::Status).context("no status"),
            Err(status) => Ok(status),
        }
    }

    fn provision(&self, children: impl IntoIterator<Item = Element>) -> Result<Element> {
        self.send("Provision", &provision::Provision.of(children))?.ok().context("refused")
    }

    fn apply_policy(&mut self) -> Result<()> {
        let key = |response: Element| {
            let key = response.at(&[provision::Policies, provision::Policy, provision::PolicyKey]);
            key.map(|key| key.as_text().to_owned()).with_context(|| format!("{response:?}"))
        };
        let model =
            settings::DeviceInformation.of([settings::Set.of([settings::Model.text("17")])]);
        let temporary = key(self.provision([model, policies([])])?)?;
        let report = [provision::PolicyKey.text(temporary), provision::Status.text(1)];
        self.policy_key = key(self.provision([policies(report)])?)?;
        Ok(())
    }

    fn perform_account_wipe(&self) -> Result<()> {
        let order = self.provision([policies([])])?;
        assert!(order.has(provision::AccountOnlyRemoteWipe), "{order:?}");
        assert!(!order.has(provision::RemoteWipe), "{order:?}");
        let report = provision::AccountOnlyRemoteWipe.of([provision::Status.text(1)]);
        assert_eq!(self.provision([report])?.parse(provision::Status), Some(1));
        Ok(())
    }
}

fn policies(more: impl IntoIterator<Item = Element>) -> Element {
    let policy = provision::Policy.of([provision::PolicyType.text("MS-EAS-Provisioning-WBXML")]);
    provision::Policies.of([policy.with_all(more)])
}

#[test]
fn policy_block_and_switches_reach_the_phone_and_appear_in_its_trace() -> Result<()> {
    let node = TestNode::start()?;
    let mut phone = Phone::new(&node, "Phone1")?;
    node.json(["device", "trace", "start", "anna"])?;
    assert_eq!(phone.status()?, 1);
    node.json(["setting", "set", "activesync.policy.pin_required", "true"])?;
    assert_eq!(phone.status()?, 142);
    phone.apply_policy()?;
    let listed = &node.json(["device", "list"])?["items"][0];
    assert_eq!([&listed["model"], &listed["policy"]], ["17", "applied"]);
    for (command, status) in [
        (&["device", "block", "anna", "Phone1"][..], 129),
        (&["device", "allow", "anna", "Phone1"], 1),
        (&["device", "disable", "anna"], 126),
        (&["device", "enable", "anna"], 1),
        (&["setting", "set", "activesync.policy.pin_min_length", "6"], 144),
        (&["setting", "set", "activesync.enabled", "false"], 403),
    ] {
        node.json(command)?;
        assert_eq!(phone.status()?, status, "{command:?}");
    }
    let file = node.scratch().join("trace.txt");
    node.json(["device", "trace", "save", "anna", &file.display().to_string()])?;
    let trace = std::fs::read_to_string(file)?;
    assert!(trace.contains("FolderHierarchy:Status \"129\""), "{trace}");
    assert!(
        trace.contains("FolderHierarchy:DisplayName (") && !trace.contains("Drafts"),
        "{trace}"
    );
    Ok(())
}

#[test]
fn phone_of_a_disabled_user_receives_its_wipe_and_nothing_else() -> Result<()> {
    let node = TestNode::start()?;
    let (lost, other) = (Phone::new(&node, "Lost")?, Phone::new(&node, "Other")?);
    assert_eq!([lost.status()?, other.status()?], [1, 1]);
    let state = || {
        Ok::<_, anyhow::Error>(
            node.json(["device", "show", "anna", "Lost"])?["wipe"]["state"].clone(),
        )
    };
    node.json(["user", "disable", "anna"])?;
    assert_eq!(lost.status()?, 401);
    node.json(["device", "wipe", "anna", "Lost", "--yes"])?;
    assert_eq!([lost.status()?, other.status()?], [140, 401]);
    lost.perform_account_wipe()?;
    assert_eq!(state()?, "unverified");

    node.json(["user", "enable", "anna"])?;
    assert_eq!([lost.status()?, other.status()?], [140, 1]);
    lost.perform_account_wipe()?;
    assert_eq!(state()?, "acknowledged");
    assert_eq!(lost.status()?, 129);
    node.json(["device", "remove", "anna", "Lost"])?;
    assert_eq!(lost.status()?, 1);
    Ok(())
}
