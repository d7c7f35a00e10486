//! Ids and sync states are valid on every node.

use std::collections::BTreeSet;

use anyhow::{Context, Result};
use posthouse_tests::{
    cluster::{TIMEOUT, TestCluster, wait},
    dav::DavClient,
};

use crate::node::ews::{call, create_item, delete_item, find, id_in, item_id, update_item};

/// The folders whose items are synchronised, each with the class and the fields of a new item.
const FOLDERS: [(&str, &str, &str); 2] = [
    ("inbox", "Message", "<t:Subject>New</t:Subject>"),
    ("calendar", "CalendarItem", "<t:Start>2097-03-18T08:00:00Z</t:Start>"),
];
const ID_ONLY: &str = "<t:BaseShape>IdOnly</t:BaseShape>";

/// The kind of each change, with the id of its item or folder.
type Changes = Vec<(String, String)>;

fn folder_id(client: &DavClient, name: &str) -> Result<String> {
    let request = format!(
        "<GetFolder><FolderShape>{ID_ONLY}</FolderShape>\
         <FolderIds><t:DistinguishedFolderId Id='{name}'/></FolderIds></GetFolder>"
    );
    id_in(&call(client, &request)?, "FolderId")
}

/// Returns Anna's client for a node, once that node can reach her mailbox.
fn connect(cluster: &TestCluster, number: usize) -> Result<DavClient> {
    wait(TIMEOUT * 2, || {
        let client = DavClient::new(cluster.node(number), Vec::new(), "anna")?;
        folder_id(&client, "inbox").map(|_| client)
    })
}

/// What a client knows of one folder.
struct Folder {
    id: String,
    state: String,
    /// The item that every round updates, and the one that the next round deletes.
    first: String,
    latest: String,
}

/// What a client knows of the mailbox.
struct Mailbox {
    hierarchy_state: String,
    folders: Vec<Folder>,
    rounds: usize,
    /// The changes that the next synchronisation must return.
    pending: BTreeSet<(String, String)>,
}

impl Mailbox {
    fn set_up(client: &DavClient) -> Result<Self> {
        let mut folders = Vec::new();
        for (name, class, fields) in FOLDERS {
            let create = || create_item(client, name, &format!("<t:{class}>{fields}</t:{class}>"));
            let (id, state) = (folder_id(client, name)?, String::new());
            folders.push(Folder { id, state, first: create()?, latest: create()? });
        }
        let (hierarchy_state, pending) = Default::default();
        let mut mailbox = Self { hierarchy_state, folders, rounds: 0, pending };
        mailbox.sync(client)?;
        Ok(mailbox)
    }

    /// Creates a folder, and creates, updates and deletes an item in each synchronised folder.
    fn change(&mut self, client: &DavClient) -> Result<()> {
        self.rounds += 1;
        let name = format!("Round {}", self.rounds);
        let request = format!(
            "<CreateFolder><ParentFolderId><t:DistinguishedFolderId Id='msgfolderroot'/>\
             </ParentFolderId><Folders><t:Folder><t:DisplayName>{name}</t:DisplayName></t:Folder>\
             </Folders></CreateFolder>"
        );
        let mut expect = |kind: &str, id: &str| self.pending.insert((kind.into(), id.into()));
        expect("Create", &id_in(&call(client, &request)?, "FolderId")?);
        let category = format!("<t:String>{name}</t:String>");
        for (folder, (name, class, fields)) in self.folders.iter_mut().zip(FOLDERS) {
            update_item(client, &item_id(&folder.first), class, &[("item:Categories", &category)])?;
            expect("Update", &folder.first);
            delete_item(client, &item_id(&folder.latest))?;
            expect("Delete", &folder.latest);
            folder.latest = create_item(client, name, &format!("<t:{class}>{fields}</t:{class}>"))?;
            expect("Create", &folder.latest);
            expect("Update", &folder.id);
        }
        Ok(())
    }

    /// Continues all sync states, and returns the changes in sorted order.
    fn sync(&mut self, client: &DavClient) -> Result<Changes> {
        let request = format!(
            "<SyncFolderHierarchy><FolderShape>{ID_ONLY}</FolderShape>\
             <SyncState>{}</SyncState></SyncFolderHierarchy>",
            self.hierarchy_state
        );
        let mut all = changes(client, &request, "FolderId", &mut self.hierarchy_state)?;
        for Folder { id, state, .. } in &mut self.folders {
            let request = format!(
                "<SyncFolderItems><ItemShape>{ID_ONLY}</ItemShape><SyncFolderId>\
                 <t:FolderId Id='{id}'/></SyncFolderId><SyncState>{state}</SyncState>\
                 <MaxChangesReturned>512</MaxChangesReturned></SyncFolderItems>"
            );
            all.extend(changes(client, &request, "ItemId", state)?);
        }
        all.sort();
        Ok(all)
    }

    /// Checks that a node returns exactly the pending changes.
    fn check(&mut self, client: &DavClient) -> Result<()> {
        let expected = Changes::from_iter(std::mem::take(&mut self.pending));
        assert_eq!(self.sync(client)?, expected, "round {}", self.rounds);
        Ok(())
    }
}

/// Sends a sync request, and replaces its state with the new one.
fn changes(client: &DavClient, request: &str, id: &str, state: &mut String) -> Result<Changes> {
    let response = call(client, request)?;
    *state = find(&response, "SyncState")?.text().into_owned();
    let all = find(&response, "Changes")?.children();
    all.map(|change| Ok((change.name.parts().1.to_owned(), id_in(change, id)?))).collect()
}

fn run(cluster: &mut TestCluster) -> Result<()> {
    let (one, two, three) = (connect(cluster, 1)?, connect(cluster, 2)?, connect(cluster, 3)?);
    let mut mailbox = Mailbox::set_up(&one)?;
    mailbox.change(&two)?;
    mailbox.check(&three)?;

    // The state from before each event must yield the changes from both before and after it.
    mailbox.change(&one)?;
    let old_store = cluster.node(1).json(["user", "show", "anna"])?["store"].as_u64();
    let store = if old_store == Some(2) { 3 } else { 2 };
    cluster.move_mailbox("anna", store)?;
    mailbox.check(&connect(cluster, 2)?)?;
    mailbox.change(&connect(cluster, 3)?)?;
    mailbox.check(&connect(cluster, 1)?)?;

    let leader = cluster.wait_for_leader(1, store, |_| true)?;
    let (next, other) = (leader % 3 + 1, (leader + 1) % 3 + 1);
    let on_leader = connect(cluster, leader)?;
    mailbox.check(&on_leader)?;
    mailbox.change(&on_leader)?;
    cluster.kill(leader)?;
    for group in [0, store] {
        cluster.wait_for_leader(next, group, |new| new != leader)?;
    }
    let (next, other) = (connect(cluster, next)?, connect(cluster, other)?);
    mailbox.check(&next)?;
    mailbox.change(&next)?;
    mailbox.check(&other)
}

#[test]
fn ids_and_sync_states_survive_another_node_a_mailbox_move_and_a_failover() -> Result<()> {
    let mut cluster = TestCluster::start(3)?;
    run(&mut cluster).with_context(|| cluster.logs())
}
