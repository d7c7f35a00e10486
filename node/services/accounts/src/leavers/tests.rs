//! Tests of the leaver policy, with a directory that the test edits and a clock that it advances.

use std::{sync::Arc, time::Duration};

use posthouse_api_types::{
    DomainLeaverPolicy, LeaverConfirmation, LeaverStatus, LeaverStepKind as Step, LeaverStepState,
    ScheduledLeaverStep,
};
use posthouse_archive::Hold;
use posthouse_calendar::CalendarService;
use posthouse_directory::{
    Account, AccountId, AccountKind, AccountOrigin, AccountState, Change, DeliveryTarget,
    Departure, GroupInfo, LeaverMail, LeaverPolicy, LeaverStep, Rights, Share, ShareAccess,
    SourceAttributes, SourceId, SourceKind, SourceSpec, SourceState, SyncBatch, User, new_id,
};
use posthouse_testkit::{TestNode, actor, allow_all_recipients};

use crate::{AdminContext, Administrator, leavers};

struct Company {
    node: TestNode,
    admin: AdminContext,
    calendar: Arc<CalendarService>,
    source: SourceId,
    /// The manager of everybody who is hired.
    ben: AccountId,
}

impl Company {
    async fn start(steps: &[(Step, u16)]) -> Self {
        let node = TestNode::builder().users(&["ben", "carl"]).start().await;
        let source = SourceId(new_id());
        let spec = SourceSpec {
            directory_domain: "ad.example.test".into(),
            bind_name: "reader@ad.example.test".into(),
            ..SourceSpec::new(source, node.domain, "ad", SourceKind::ActiveDirectory)
        };
        node.change(Change::PutSource(Box::new(spec))).await;
        let admin = AdminContext {
            directory: node.directory.clone(),
            auth: node.auth.clone(),
            stores: node.stores.clone(),
            env: node.env.clone(),
            caller: Administrator { actor: actor(), rights: Rights::Full, domain_scope: None },
        };
        let calendar = node.calendar_service(allow_all_recipients());
        let company = Self { ben: AccountId(node.mailbox("ben").0), node, admin, calendar, source };
        company.set_steps(steps).await;
        company
    }

    async fn set_steps(&self, steps: &[(Step, u16)]) {
        let steps =
            steps.iter().map(|&(step, after_days)| ScheduledLeaverStep { step, after_days });
        let input = DomainLeaverPolicy { steps: steps.collect(), reply_text: String::new() };
        leavers::set_policy(&self.admin, &self.node.directory.domains()[0], &input).await.unwrap();
    }

    async fn reject_mail(&self) {
        let policy = LeaverPolicy { mail: LeaverMail::Reject, outside: false };
        self.node.change(LeaverPolicy::set(self.node.domain, Some(&policy))).await;
    }

    fn entry(&self, name: &str) -> Account {
        let id = AccountId(new_id());
        let (key, dn) = (id.0.as_bytes().to_vec(), format!("cn={name},dc=test"));
        Account {
            addresses: vec![format!("{name}@example.test")],
            origin: AccountOrigin::Mapped { source: self.source, key, dn },
            ..Account::new(id, self.node.domain, name, AccountKind::User(User::default()))
        }
    }

    async fn hire(&self, name: &str) -> Account {
        let entry = self.entry(name);
        self.sync(&entry, SourceState::Enabled).await;
        let attributes = SourceAttributes { manager: Some(self.ben), ..Default::default() };
        self.node.change(attributes.set(entry.id)).await;
        entry
    }

    /// Applies a state of an entry, without running the job.
    async fn sync(&self, entry: &Account, state: SourceState) {
        self.node.advance_clock(Duration::from_secs(1));
        let upserts = vec![Account { state: state.encode(), ..entry.clone() }];
        let (source, disables) = (self.source, Vec::new());
        let batch = SyncBatch { source, upserts, disables, watermark: None, problem: None };
        self.node.change(Change::Sync(Box::new(batch))).await;
    }

    async fn leave(&self, entry: &Account) {
        self.sync(entry, SourceState::Disabled).await;
        self.pass(0).await;
    }

    async fn pass(&self, days: u16) {
        self.node.advance_clock(Departure::period(days) + Duration::from_secs(1));
        leavers::run_once(&self.node.state(), &self.calendar).await.unwrap();
    }

    async fn confirm(&self) -> usize {
        leavers::confirm(&self.admin, &LeaverConfirmation::default()).await.unwrap().total
    }

    /// Returns the mailboxes that receive a user's mail.
    fn recipients(&self, user: &Account) -> Vec<AccountId> {
        let mailbox = |target| match target {
            DeliveryTarget::Mailbox(id) => id,
            DeliveryTarget::Remote(address) => panic!("{address}"),
        };
        self.node.directory.resolve(&user.addresses[0]).targets.into_iter().map(mailbox).collect()
    }

    fn access(&self, user: AccountId, owner: &Account) -> Option<ShareAccess> {
        self.node.directory.mailbox_access(user, owner.id)?.access(1)
    }

    fn status(&self, user: &Account) -> LeaverStatus {
        leavers::timeline(&self.admin, user.id.0).unwrap().status
    }
}

#[tokio::test]
async fn default_policy_changes_nothing() {
    let company = Company::start(&[]).await;
    let anna = company.hire("anna").await;
    company.leave(&anna).await;
    company.pass(1_000).await;
    assert_eq!(company.status(&anna), LeaverStatus::Running);
    assert_eq!(
        (company.recipients(&anna), company.access(company.ben, &anna)),
        (vec![anna.id], None)
    );
}

#[tokio::test]
async fn derived_steps_start_on_their_day_and_end_with_the_return() {
    let steps = [
        (Step::ManagerAccess, 0),
        (Step::ManagerForward, 0),
        (Step::EndShares, 0),
        (Step::Reject, 30),
    ];
    let company = Company::start(&steps).await;
    let (anna, ben) = (company.hire("anna").await, company.ben);
    let carl = AccountId(company.node.mailbox("carl").0);
    company.node.change(Share::set(anna.id, 1, carl, Some(ShareAccess::Write))).await;
    let observe =
        || (company.recipients(&anna), company.access(ben, &anna), company.access(carl, &anna));
    let at_work = (vec![anna.id], None, Some(ShareAccess::Write));
    assert_eq!((observe(), company.status(&anna)), (at_work.clone(), LeaverStatus::NotLeft));

    company.leave(&anna).await;
    company.node.change(SourceAttributes::default().set(anna.id)).await;
    company.pass(29).await;
    assert_eq!(observe(), (vec![ben, anna.id], Some(ShareAccess::Read), None));
    company.pass(1).await;
    assert_eq!(observe(), (vec![], Some(ShareAccess::Read), None));

    company.sync(&anna, SourceState::Enabled).await;
    assert_eq!(observe(), at_work);
    company.pass(0).await;
    assert!(!company.node.directory.contains::<Departure>(anna.id));
}

#[tokio::test]
async fn manager_gains_nothing_from_a_higher_administrator_or_after_leaving() {
    for is_administrator in [true, false] {
        let company = Company::start(&[(Step::ManagerAccess, 0), (Step::ManagerForward, 0)]).await;
        let anna = company.hire("anna").await;
        let change = match is_administrator {
            true => Change::SetRights { account: anna.id, rights: Rights::ReadOnly },
            false => {
                let state = AccountState::Disabled("gone".into());
                Change::SetState { account: company.ben, state }
            }
        };
        company.node.change(change).await;
        company.leave(&anna).await;
        company.node.change(Change::SetRights { account: anna.id, rights: Rights::None }).await;
        company.pass(0).await;
        assert_eq!(company.access(company.ben, &anna), None);
        assert_eq!(company.recipients(&anna), [anna.id]);
        let timeline = leavers::timeline(&company.admin, anna.id.0).unwrap();
        assert_eq!(timeline.steps[0].state, LeaverStepState::NoManager);
    }
}

#[tokio::test]
async fn only_the_directory_starts_the_steps() {
    let company = Company::start(&[(Step::Remove, 1)]).await;
    let [blocked, shared, exempt, expired] = [
        company.hire("blocked").await,
        company.hire("shared").await,
        company.hire("exempt").await,
        company.hire("expired").await,
    ];
    let state = AccountState::Disabled("compromised".into());
    company.node.change(Change::SetState { account: blocked.id, state }).await;
    company.sync(&shared, SourceState::Shared).await;
    leavers::set_exempt(&company.admin, exempt.id.0, true).await.unwrap();
    company.sync(&exempt, SourceState::Disabled).await;
    let expires = Some(company.node.env.clock.now());
    let kind = AccountKind::User(User { expires, ..User::default() });
    company.sync(&Account { kind, ..expired.clone() }, SourceState::Enabled).await;
    let unused = company.entry("unused");
    company.leave(&unused).await;
    company.pass(1).await;
    let exists = [blocked, shared, exempt, unused, expired]
        .map(|user| company.node.directory.account(user.id).is_some());
    assert_eq!(exists, [true, true, true, true, false]);
}

#[tokio::test]
async fn removed_connection_keeps_the_mail() {
    let company = Company::start(&[(Step::Remove, 1)]).await;
    company.reject_mail().await;
    let [anna, dora] = [company.hire("anna").await, company.hire("dora").await];
    company.leave(&dora).await;
    company.node.change(Change::RemoveSource(company.source)).await;
    company.pass(2).await;
    for user in [anna, dora] {
        assert_eq!(company.recipients(&user), [user.id]);
        assert!(company.node.directory.defers_leaver_actions(user.id));
    }
}

#[tokio::test]
async fn mass_change_waits_even_if_it_arrives_one_by_one() {
    let company = Company::start(&[(Step::ManagerAccess, 0), (Step::WipeDevices, 1)]).await;
    company.reject_mail().await;
    let mut users = Vec::new();
    for number in 1..=6 {
        users.push(company.hire(&format!("user{number}")).await);
        company.leave(&users[number - 1]).await;
        assert_eq!(company.access(company.ben, &users[0]).is_some(), number <= 5);
    }
    company.pass(2).await;
    let wiped = || company.node.directory.leavers_with_step(LeaverStep::WipeDevices).len();
    assert!(users.iter().all(|user| company.recipients(user) == [user.id]));
    assert_eq!((leavers::count_unconfirmed(&company.node.directory).0, wiped()), (6, 0));

    assert_eq!(company.confirm().await, 6);
    assert!(users.iter().all(|user| company.recipients(user).is_empty()));
    company.pass(0).await;
    assert_eq!((leavers::count_unconfirmed(&company.node.directory).0, wiped()), (0, 6));
}

#[tokio::test]
async fn earlier_leavers_get_a_new_step_only_after_confirmation() {
    for is_recorded in [true, false] {
        let company = Company::start(&[]).await;
        company.reject_mail().await;
        let anna = company.hire("anna").await;
        company.sync(&anna, SourceState::Disabled).await;
        if is_recorded {
            company.pass(0).await;
        }
        company.set_steps(&[(Step::Remove, 1)]).await;
        company.pass(2).await;
        company.pass(2).await;
        assert_eq!(company.status(&anna), LeaverStatus::Unconfirmed);
        assert!(company.recipients(&anna).is_empty(), "the action for mail stays in force");
        assert_eq!(company.confirm().await, 1);
        company.pass(0).await;
        assert!(company.node.directory.account(anna.id).is_none());
    }
}

#[tokio::test]
async fn removal_waits_for_a_hold_and_is_undone_by_the_return() {
    let company = Company::start(&[(Step::Remove, 30)]).await;
    let (anna, directory) = (company.hire("anna").await, &company.node.directory);
    let mut stored = directory.replicated_account(anna.id).unwrap();
    stored.addresses.push("maiden@example.test".into());
    company.node.change(Change::PutAccount(Box::new(stored))).await;
    let kind = AccountKind::Group(GroupInfo { members: vec![anna.id], rights: Rights::None });
    let choir = company.node.add_account("choir", kind, AccountState::Enabled).await;
    let (hold, key) = (Hold { account: Some(anna.id.0), ..Hold::default() }, new_id());
    company.node.change(Change::put(key, &hold)).await;
    company.leave(&anna).await;
    company.pass(30).await;
    let steps = leavers::timeline(&company.admin, anna.id.0).unwrap().steps;
    assert_eq!(Vec::from_iter(steps.iter().map(|step| step.state)), [LeaverStepState::OnHold; 3]);

    company.node.change(Change::remove::<Hold>(key)).await;
    company.pass(0).await;
    assert!(directory.account(anna.id).is_none());
    assert_eq!(leavers::list(&company.admin, "anna", 0).items[0].status, LeaverStatus::Removed);

    company.sync(&anna, SourceState::Enabled).await;
    assert!(directory.retained_mailbox(anna.id).unwrap().is_none());
    company.pass(0).await;
    assert_eq!(directory.memberships(anna.id), [choir]);
    assert!(directory.is_address_of(anna.id, "maiden@example.test"));
    assert_eq!(leavers::list(&company.admin, "", 0).total, 0);
}

#[tokio::test]
async fn list_of_forwards_agrees_with_delivery() {
    let company = Company::start(&[(Step::ManagerForward, 1)]).await;
    let mail = LeaverMail::Forward { to: "carl".into(), copy: false };
    let policy = LeaverPolicy { mail, outside: false };
    company.node.change(LeaverPolicy::set(company.node.domain, Some(&policy))).await;
    let (anna, carl) = (company.hire("anna").await, AccountId(company.node.mailbox("carl").0));
    let observe = async || {
        let listed = crate::forwards::all(&company.admin).await.items.into_iter();
        (listed.map(|one| one.to).collect::<String>(), company.recipients(&anna))
    };
    company.leave(&anna).await;
    assert_eq!(observe().await, ("carl@example.test".to_owned(), vec![carl]));
    company.pass(1).await;
    assert_eq!(observe().await, ("ben@example.test".to_owned(), vec![company.ben, anna.id]));
    for is_exempt in [true, false] {
        leavers::set_exempt(&company.admin, anna.id.0, is_exempt).await.unwrap();
        if !is_exempt {
            company.node.change(Change::RemoveSource(company.source)).await;
        }
        assert_eq!(observe().await, (String::new(), vec![anna.id]));
    }
}
