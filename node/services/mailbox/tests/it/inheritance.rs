//! Tests that inherited shares follow the present parent.

use posthouse_directory::{
    AccountId, AccountKind, AccountState, Actor, Change, ChangeError, ChangeRefusedError,
    CopiedShares, Share,
    ShareAccess::{self, Own, Read, Write},
    User,
};
use posthouse_mailbox::{DelegateAccess, MailboxView, NewFolder, ShareInheritance, Subscriptions};

use crate::support::Fixture;

/// The kinds of mailbox, each with the prefix of its folder names.
const MAILBOXES: [(AccountState, &str); 3] = [
    (AccountState::Enabled, ""),
    (AccountState::SharedMailbox, ""),
    (AccountState::PublicFolders, "Public/"),
];

impl Fixture {
    async fn add_colleague(&self) -> AccountId {
        let kind = AccountKind::User(User::default());
        self.node.add_account("chen", kind, AccountState::Enabled).await
    }

    async fn add(&self, name: &str) {
        let view = self.owner_view(self.team);
        let created = self.writer(&view).add_folder(name, NewFolder::default()).await.unwrap();
        assert!(created.sharing_error.is_none(), "{created:?}");
    }

    async fn rename(&self, from: &str, to: &str) {
        let (view, id) = (self.owner_view(self.team), self.folder(from).await.id);
        let error = self.writer(&view).move_folder(id, to).await.unwrap();
        assert!(error.is_none(), "{error:?}");
    }

    async fn share(&self, name: &str, grantee: AccountId, access: Option<ShareAccess>) {
        let (view, folder) = (self.owner_view(self.team), self.folder(name).await);
        self.writer(&view).change_shares(&folder, &[(grantee, access)]).await.unwrap();
    }

    /// Returns a user's access, which must equal what the folder's managers are shown.
    async fn access(&self, name: &str, user: AccountId) -> Option<ShareAccess> {
        let (directory, folder) = (&self.node.directory, self.folder(name).await);
        let view = MailboxView::shared(directory, user, self.team);
        let access = view.and_then(|view| view.folder_access(&folder));
        let listed = directory.folder_shares(self.team, folder.id.0);
        let listed = listed.iter().find(|share| share.grantee == user).map(|share| share.access);
        assert_eq!(listed, access, "{name}");
        access
    }

    fn inheritance<'a>(&'a self, view: &'a MailboxView) -> ShareInheritance<'a> {
        let (directory, actor) = (&self.node.directory, Actor::System("test".into()));
        ShareInheritance { directory, client: self.store(), view, actor }
    }
}

#[tokio::test]
async fn subfolders_follow_the_shares_and_the_place_of_their_parent() {
    for (state, prefix) in MAILBOXES {
        let test = Fixture::start(state).await;
        let (ben, chen) = (test.ben, test.add_colleague().await);
        let name = |name: &str| format!("{prefix}{name}");
        // Folders that the store creates have no shares, not even public ones.
        for folder in ["Projects/Old", "Clients", "Closed"] {
            test.create(&name(folder)).await;
        }
        test.share(&name("Projects"), ben, Some(Read)).await;
        test.share(&name("Clients"), chen, Some(Read)).await;
        test.add(&name("Projects/Merger/Bids")).await;
        for access in [Some(Write), None, Some(Own), Some(Read)] {
            test.share(&name("Projects"), ben, access).await;
            assert_eq!(test.access(&name("Projects/Merger/Bids"), ben).await, access);
            assert_eq!(test.access(&name("Projects/Old"), ben).await, None);
        }
        test.rename(&name("Projects"), &name("Plans")).await;
        let mut from = "Plans/Merger";
        for (to, expected) in [
            ("Plans/Deal", [Some(Read), None]),
            ("Closed/Deal", [None, None]),
            ("Clients/New/Deal", [None, Some(Read)]),
            ("Deal", [None, None]),
            ("Plans/Deal", [Some(Read), None]),
        ] {
            test.rename(&name(from), &name(to)).await;
            let bids = name(&format!("{to}/Bids"));
            let found = [test.access(&bids, ben).await, test.access(&bids, chen).await];
            assert_eq!(found, expected, "{prefix}{to}");
            from = to;
        }
        test.share(&name("Plans"), chen, Some(Write)).await;
        assert_eq!(test.access(&name("Plans/Deal"), chen).await, Some(Write));
    }
}

#[tokio::test]
async fn only_a_grant_on_the_subfolder_outlasts_the_share_of_its_parent() {
    // The access that is set on the subfolder, what Ben then has after the parent's share has been
    // raised and after it has been revoked, and whether a new grantee of the parent inherits.
    for (set, expected, is_open) in [
        (None, [None, None], false),
        (Some(Read), [Some(Read), None], false),
        (Some(Write), [Some(Write), Some(Write)], true),
    ] {
        let test = Fixture::start(AccountState::Enabled).await;
        let (ben, chen) = (test.ben, test.add_colleague().await);
        test.share("INBOX", ben, Some(Write)).await;
        test.add("INBOX/Salaries").await;
        test.share("INBOX/Salaries", ben, set).await;
        for (parent, expected) in [Some(Own), None].into_iter().zip(expected) {
            test.share("INBOX", ben, parent).await;
            assert_eq!(test.access("INBOX/Salaries", ben).await, expected, "{set:?} {parent:?}");
        }
        test.share("INBOX", chen, Some(Read)).await;
        assert_eq!(test.access("INBOX/Salaries", chen).await.is_some(), is_open, "{set:?}");
    }
}

#[tokio::test]
async fn concurrent_restriction_cannot_undo_another_one() {
    let test = Fixture::start(AccountState::Enabled).await;
    let (directory, chen) = (&test.node.directory, test.add_colleague().await);
    for user in [test.ben, chen] {
        test.share("INBOX", user, Some(Read)).await;
    }
    test.add("INBOX/Salaries").await;
    let folder = test.folder("INBOX/Salaries").await.id.0;
    let outdated = directory.share_changes(test.team, folder, &[(chen, None)]).unwrap();
    test.share("INBOX/Salaries", test.ben, None).await;

    let result = directory.change(Actor::Account(test.team), Change::All(outdated)).await;
    let is_refused =
        matches!(result, Err(ChangeError::Refused(ChangeRefusedError::ConcurrentModification)));
    assert!(is_refused, "{result:?}");
    assert_eq!(test.access("INBOX/Salaries", test.ben).await, None);
    assert_eq!(test.access("INBOX/Salaries", chen).await, Some(Read));
}

#[tokio::test]
async fn removed_delegate_loses_the_subfolders_of_the_inbox() {
    let test = Fixture::start(AccountState::Enabled).await;
    let (directory, actor) = (&test.node.directory, Actor::Account(test.team));
    let delegates = DelegateAccess::load(directory, &test.node.stores, test.team).await.unwrap();
    delegates
        .grant(test.ben, &Default::default())
        .unwrap()
        .apply(actor.clone(), None)
        .await
        .unwrap();
    test.share("INBOX", test.ben, Some(Write)).await;
    test.add("INBOX/Salaries").await;
    assert_eq!(test.access("INBOX/Salaries", test.ben).await, Some(Write));

    delegates.revoke(test.ben).unwrap().apply(actor, None).await.unwrap();
    assert_eq!(directory.shared_with(test.ben), []);
}

#[tokio::test]
async fn refused_move_keeps_the_parent_and_an_interrupted_one_is_completed() {
    let test = Fixture::start(AccountState::Enabled).await;
    let (directory, view) = (&test.node.directory, test.owner_view(test.team));
    test.share("INBOX", test.ben, Some(Read)).await;
    test.add("INBOX/Work").await;
    let id = test.folder("INBOX/Work").await.id;
    assert!(test.writer(&view).move_folder(id, "Sent").await.is_err());
    assert_eq!(test.access("INBOX/Work", test.ben).await, Some(Read));

    test.node.change(directory.parent_change(test.team, id.0, None).unwrap()).await;
    assert_eq!(test.access("INBOX/Work", test.ben).await, None);
    test.inheritance(&view).follow_parents().await.unwrap();
    assert_eq!(test.access("INBOX/Work", test.ben).await, Some(Read));

    test.writer(&view).delete_folder(id, Subscriptions::Automatic).await.unwrap();
    assert!(directory.inheriting_owners().is_empty());
}

#[tokio::test]
async fn update_tells_copies_from_chosen_shares_and_opens_nothing() {
    let test = Fixture::start(AccountState::Enabled).await;
    let (directory, view) = (&test.node.directory, test.owner_view(test.team));
    let (ben, chen) = (test.ben, test.add_colleague().await);
    // Each folder with its share before the update and after it, and at last without those of `Work`.
    let folders = [
        ("Work", ben, Some(Write), Some(Write), None),
        ("Work/Copy", ben, Some(Write), Some(Write), None),
        ("Work/Copy/Deep", ben, Some(Write), Some(Write), None),
        ("Work/Lower", ben, Some(Read), Some(Read), None),
        ("Work/Higher", ben, Some(Own), Some(Own), Some(Own)),
        ("Work/Private", ben, None, None, None),
        ("Clients/Chosen", ben, Some(Read), Some(Read), Some(Read)),
        ("Revoked", chen, None, None, None),
        ("Revoked/Left", chen, Some(Read), None, None),
        ("Revoked/Left/Deep", chen, Some(Read), None, None),
        ("Top", chen, Some(Read), Some(Read), Some(Read)),
    ];
    for (name, user, before, ..) in folders {
        let id = test.create(name).await.id.0;
        test.node.change(Share::set(test.team, id, user, before)).await;
    }
    for access in [Some(Read), None] {
        test.share("Revoked", chen, access).await;
    }
    test.node.change(Change::put(test.team, &CopiedShares {})).await;

    let (history, mut reduced) = (directory.share_history().await.unwrap(), Vec::new());
    test.inheritance(&view).adopt_copies(&history, &mut reduced).await.unwrap();
    let reduced: Vec<_> = reduced.iter().map(|share| share.folder.as_str()).collect();
    assert_eq!(reduced, ["Revoked/Left", "Revoked/Left/Deep"]);
    assert!(!directory.contains::<CopiedShares>(test.team));
    for (name, user, _, after, _) in folders {
        assert_eq!(test.access(name, user).await, after, "{name}");
    }
    test.share("Work", ben, None).await;
    for (name, user, .., at_last) in folders {
        assert_eq!(test.access(name, user).await, at_last, "{name}");
    }
    test.share("Work", chen, Some(Read)).await;
    assert_eq!(test.access("Work/Copy", chen).await, None);
}

#[tokio::test]
async fn update_limits_the_shares_of_a_migration_to_the_domain() {
    for (actor, is_narrowed) in [("migration", true), ("command line", false)] {
        let test = Fixture::start(AccountState::Enabled).await;
        let (directory, view) = (&test.node.directory, test.owner_view(test.team));
        let mut folders = Vec::new();
        for name in ["News", "News/Copy"] {
            let id = test.create(name).await.id.0;
            let grants = [(test.ben, Write), (Share::EVERYBODY, Read)];
            let grants = grants.map(|(to, access)| Share::set(test.team, id, to, Some(access)));
            directory
                .change(Actor::System(actor.into()), Change::All(grants.into()))
                .await
                .unwrap();
            folders.push(id);
        }
        let history = directory.share_history().await.unwrap();
        test.inheritance(&view).adopt_copies(&history, &mut Vec::new()).await.unwrap();
        let all = if is_narrowed { Share::domain(test.node.domain) } else { Share::EVERYBODY };
        for id in folders {
            let mut shares = directory.folder_shares(test.team, id);
            shares.sort_by_key(|share| share.access);
            let shares: Vec<_> = shares.iter().map(|one| (one.grantee, one.access)).collect();
            assert_eq!(shares, [(all, Read), (test.ben, Write)], "{actor}");
        }
    }
}
