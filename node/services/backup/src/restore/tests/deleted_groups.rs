//! Tests restoring deleted groups and aliases.

use posthouse_directory::{
    Account, AccountId, AccountKind, AliasInfo, BookingPolicy, Delegate, GroupInfo, MailLimits,
    ResourceInfo, Rights, SendAs, Share, ShareAccess,
};

use super::*;
use crate::restore::deleted_groups::DeletedGroups;

impl RestoreFixture {
    async fn commit(&self, change: Change) {
        self.restores.directory.change(actor(), change).await.unwrap();
    }

    fn account(&self, id: Uuid) -> Account {
        Account::clone(&self.restores.directory.account(AccountId(id)).unwrap())
    }

    async fn create(&self, name: &str, kind: AccountKind) -> Uuid {
        let id = AccountId(Uuid::new_v4());
        let account = Account {
            id,
            name: name.into(),
            addresses: Vec::new(),
            kind,
            ..self.account(self.anna.0)
        };
        self.commit(Change::PutAccount(Box::new(account))).await;
        id.0
    }

    async fn delete(&self, ids: &[Uuid]) {
        for id in ids {
            self.commit(Change::RemoveAccount(AccountId(*id))).await;
        }
    }

    async fn deleted_since(&self, point: u64) -> DeletedGroups {
        let repository = self.world.repository();
        let point = repository.point(point).await.unwrap();
        let scratch = tempfile::tempdir().unwrap();
        DeletedGroups::load(&self.restores.directory, &repository, &point, scratch.path())
            .await
            .unwrap()
    }
}

fn alias(targets: &[&str]) -> AccountKind {
    AccountKind::Alias(AliasInfo { targets: targets.iter().map(|&target| target.into()).collect() })
}

#[tokio::test(flavor = "multi_thread")]
async fn group_gets_its_remaining_members_and_documents_but_no_rights() {
    let fixture = RestoreFixture::new().await;
    let anna = AccountId(fixture.anna.0);
    let gone = fixture.world.user("gone").await.0;
    let group = |members, rights| AccountKind::Group(GroupInfo { members, rights });
    let sales = fixture.create("sales", group(vec![anna, AccountId(gone)], Rights::ReadOnly)).await;
    let addressed = Account { addresses: vec!["orders".into()], ..fixture.account(sales) };
    fixture.commit(Change::PutAccount(Box::new(addressed))).await;
    fixture.create("staff", group(vec![AccountId(sales)], Rights::None)).await;
    fixture.commit(Change::put(AccountId(sales), &SendAs { members: true })).await;
    fixture.commit(MailLimits::OWN_DOMAIN_ONLY.set(AccountId(sales))).await;
    let point = fixture.world.back_up().await;
    let (owner, grantee) = (AccountId(fixture.world.user("boss").await.0), AccountId(sales));
    let info = ResourceInfo { managers: vec![grantee], ..ResourceInfo::default() };
    let room = AccountId(fixture.create("room", AccountKind::Resource(info)).await);
    let rights = vec![
        Share::set(owner, Share::ALL, grantee, Some(ShareAccess::Read)),
        Delegate { owner, delegate: grantee }.set(true),
        BookingPolicy { bookers: Some(vec![grantee]), ..BookingPolicy::default() }.set(room),
    ];
    fixture.commit(Change::All(rights)).await;
    fixture.delete(&[sales, gone]).await;

    let deleted = fixture.deleted_since(point).await;
    let taker = fixture.create("orders", alias(&["anna"])).await;
    let refusal = deleted.restore(sales).unwrap_err().to_string();
    assert!(refusal.contains("the alias orders@example.test"), "{refusal}");
    fixture.delete(&[taker]).await;
    let [preview] = deleted.list().items.try_into().unwrap();
    assert_eq!(
        [preview.members, preview.deleted_members, preview.former_groups],
        [["anna@example.test"], ["gone@example.test"], ["staff@example.test"]]
    );
    assert!(preview.had_rights);
    fixture.commit(deleted.restore(sales).unwrap().0).await;
    assert_eq!(fixture.account(sales).kind, group(vec![anna], Rights::None));
    let directory = &fixture.restores.directory;
    assert_eq!(directory.own_mail_limits(grantee), Ok(MailLimits::OWN_DOMAIN_ONLY));
    assert_eq!(directory.shared_with(anna), []);
    assert!(!directory.acts_for(anna, owner) && !directory.may_book(anna, room));
    assert!(!directory.send_as(grantee).members);
    assert!(deleted.restore(sales).is_err(), "an existing group is never overwritten");
    assert!(deleted.restore(gone).is_err(), "users are not restored");
}

#[tokio::test(flavor = "multi_thread")]
async fn alias_follows_its_recipients_and_not_their_former_addresses() {
    let fixture = RestoreFixture::new().await;
    let mary = fixture.world.user("mary").await.0;
    let gone = fixture.world.user("gone").await.0;
    let press = fixture
        .create("press", alias(&["anna", "gone", "mary@example.test", "x@example.net"]))
        .await;
    let orphan = fixture.create("orphan", alias(&["gone"])).await;
    let info = fixture.create("info", alias(&["anna"])).await;
    let point = fixture.world.back_up().await;
    fixture.delete(&[press, orphan, info, gone]).await;
    let renamed = Account { name: "maria".into(), addresses: Vec::new(), ..fixture.account(mary) };
    fixture.commit(Change::PutAccount(Box::new(renamed.clone()))).await;
    // A rename keeps the old address, so a second change removes it.
    fixture.commit(Change::PutAccount(Box::new(renamed))).await;
    fixture.world.user("gone").await;
    fixture.create("info", alias(&["maria"])).await;

    let deleted = fixture.deleted_since(point).await;
    fixture.commit(deleted.restore(press).unwrap().0).await;
    assert_eq!(
        fixture.account(press).kind,
        alias(&["anna", "maria@example.test", "x@example.net"])
    );
    for (id, reason) in [(orphan, "all targets"), (info, "created again")] {
        assert!(deleted.restore(id).unwrap_err().to_string().contains(reason), "{reason}");
    }
}
