//! Tests the rights decisions against a real directory.

use posthouse_cluster::{Environment, Node, NodeId, NodeOptions};
use posthouse_directory::{
    Account, AccountId, AccountKind, AccountState, Actor, Change, Delegate, Directory,
    DirectoryOptions, Domain, DomainId, Share, ShareAccess, User, new_id,
};
use posthouse_store::{Folder, FolderId, FolderUse};

use crate::{FolderRights, MailboxView};

/// The folders of every mailbox. Their ids count from 1.
const FOLDERS: [&str; 8] = [
    "Team",
    "Team/Plans",
    "Teamwork",
    "Public",
    "Public/News",
    "Who did what",
    "Who did what/2026",
    "Who did what else",
];
const ALL: u64 = Share::ALL;
const TEAM: u64 = 1;
const PLANS: u64 = 2;
const PUBLIC_ROOT: u64 = 4;
const NEWS: u64 = 5;

fn folders() -> Vec<Folder> {
    let folder = |(id, name): (u64, &str)| Folder {
        id: FolderId(id),
        name: name.to_owned(),
        purpose: FolderUse::None,
        subscribed: false,
        uid_validity: 1,
        uid_next: 1,
        highest_modseq: 1,
        exists: 0,
        unseen: 0,
        deleted: 0,
        size: 0,
    };
    (1..).zip(FOLDERS).map(folder).collect()
}

struct Fixture {
    directory: Directory,
    domain: DomainId,
    _node: Node,
    _temp_dir: tempfile::TempDir,
}

impl Fixture {
    async fn start() -> Self {
        let temp_dir = tempfile::tempdir().unwrap();
        let options = NodeOptions::standalone(NodeId(1), temp_dir.path().join("log"));
        let node = Node::open(Environment::real(), options).await.unwrap();
        let options = DirectoryOptions { folder: temp_dir.path().join("domain"), bootstrap: true };
        let directory = Directory::open(&node, options).await.unwrap();
        let domain = DomainId(new_id());
        let fixture = Self { directory, domain, _node: node, _temp_dir: temp_dir };
        let (name, description) = ("example.test".into(), String::new());
        let domain = Domain { id: domain, name, aliases: vec![], primary: true, description };
        fixture.change(Change::PutDomain(domain)).await;
        fixture
    }

    async fn change(&self, change: Change) {
        self.directory.change(Actor::System("test".into()), change).await.unwrap();
    }

    async fn create_account(&self, name: &str, state: &AccountState) -> AccountId {
        let id = AccountId(new_id());
        let account = Account {
            display_name: name.into(),
            state: state.clone(),
            ..Account::new(id, self.domain, name, AccountKind::User(User::default()))
        };
        self.change(Change::PutAccount(Box::new(account))).await;
        id
    }

    /// Creates a mailbox and a viewer with these grants, and returns the viewer's view.
    async fn view(&self, case: usize, state: &AccountState, grants: Grants<'_>) -> MailboxView {
        let owner = self.create_account(&format!("owner{case}"), state).await;
        let viewer = self.create_account(&format!("viewer{case}"), &AccountState::Enabled).await;
        assert!(MailboxView::shared(&self.directory, viewer, owner).is_none());
        match grants {
            Grants::Owner => return MailboxView::for_owner(self.directory.account(owner).unwrap()),
            Grants::Member => self.change(Delegate { owner, delegate: viewer }.set(true)).await,
            Grants::Shares(shares) => {
                for (folder, access) in shares {
                    self.change(Share::set(owner, *folder, viewer, Some(*access))).await;
                }
            }
        }
        MailboxView::shared(&self.directory, viewer, owner).unwrap()
    }
}

#[derive(Clone, Copy, Debug)]
enum Grants<'a> {
    Owner,
    Member,
    Shares(&'a [(u64, ShareAccess)]),
}

/// Formats the decisions with one character for each of [`FOLDERS`]. The four groups are the access
/// level, the right to create a child, the right to rename, and the right to create at the top
/// level.
fn decisions(view: &MailboxView) -> String {
    let all = folders();
    let mark = |is_allowed| if is_allowed { 'y' } else { '-' };
    let level = |folder: &Folder| match view.folder_access(folder) {
        None => '-',
        Some(ShareAccess::Busy) => 'b',
        Some(ShareAccess::Read) => 'r',
        Some(ShareAccess::Write) => 'w',
        Some(ShareAccess::Own) => 'o',
    };
    let access: String = all.iter().map(level).collect();
    let create: String = all.iter().map(|one| mark(view.may_create_in(Some(one)))).collect();
    let rename: String = all.iter().map(|one| mark(view.may_rename(one, &all))).collect();
    format!("{access} {create} {rename} {}", mark(view.may_create_in(None)))
}

/// Asserts that the store would enforce the same rights as the view.
fn assert_store_rights_match(view: &MailboxView) {
    let rights = FolderRights::from_folders(view, &folders());
    let email_rights = rights.email_rights();
    for folder in folders() {
        let (id, access) = (folder.id, view.folder_access(&folder));
        assert_eq!(rights.access(id), access, "{}", folder.name);
        for scope in [rights.read_scope(), &email_rights.read] {
            assert_eq!(scope.contains(id), access.is_some(), "{}", folder.name);
        }
        let edits = &email_rights;
        for scope in [&edits.set_seen, &edits.set_flags, &edits.add, &edits.remove] {
            assert_eq!(scope.contains(id), access >= Some(ShareAccess::Write), "{}", folder.name);
        }
        assert_eq!(view.folder_access(&Folder { uid_validity: 0, ..folder }), None);
    }
}

#[tokio::test]
async fn rights_depend_on_mailbox_type_grants_and_folder_name() {
    use Grants::{Member, Owner, Shares};
    use ShareAccess::{Busy, Own, Read, Write};

    let user = &AccountState::Enabled;
    let shared = &AccountState::SharedMailbox;
    let public = &AccountState::PublicFolders;
    let cases = [
        (user, Owner, "oooooooo yyyyyyyy yyyyyyyy y"),
        (user, Shares(&[(ALL, Busy)]), "-------- -------- -------- -"),
        (user, Shares(&[(TEAM, Busy)]), "-------- -------- -------- -"),
        (user, Shares(&[(TEAM, Read)]), "r------- -------- -------- -"),
        (user, Shares(&[(TEAM, Write)]), "w------- -------- -------- -"),
        (user, Shares(&[(TEAM, Own)]), "o------- y------- -------- -"),
        (user, Shares(&[(TEAM, Own), (PLANS, Write)]), "ow------ y------- -------- -"),
        (user, Shares(&[(TEAM, Own), (PLANS, Own)]), "oo------ yy------ yy------ -"),
        (user, Shares(&[(ALL, Read), (PLANS, Write)]), "rwrrrrrr -------- -------- -"),
        (user, Shares(&[(ALL, Own)]), "oooooooo yyyyyyyy yyyyyyyy y"),
        (shared, Owner, "ooooorro yyyyy--y yyyyy--y y"),
        (shared, Member, "ooooorro yyyyy--y yyyyy--y y"),
        (shared, Shares(&[(ALL, Write)]), "wwwww--w -------- -------- -"),
        (shared, Shares(&[(TEAM, Read)]), "r------- -------- -------- -"),
        (public, Shares(&[(ALL, Read)]), "----r--- -------- -------- -"),
        (public, Shares(&[(NEWS, Own)]), "----o--- ----y--- ----y--- -"),
        (public, Shares(&[(PUBLIC_ROOT, Own)]), "-------- ---y---- -------- -"),
    ];
    let fixture = Fixture::start().await;
    for (case, (state, grants, expected)) in cases.into_iter().enumerate() {
        let view = fixture.view(case, state, grants).await;
        assert_eq!(decisions(&view), expected, "{state:?} {grants:?}");
        assert_store_rights_match(&view);
    }
}
