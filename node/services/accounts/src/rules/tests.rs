use std::time::Duration;

use posthouse_api_types::{
    AccountRulesPreview, AccountRulesView, RuleExemptionsInput, SettingOrigin, Template,
    UserSetting,
};
use posthouse_auth::Service;
use posthouse_directory::{
    Account, AccountId, AccountKind, AccountOrigin, AccountSite, AffectedAccounts, Change,
    DeliveryTarget, DocumentSpace, Domain, DomainId, GroupInfo, NodeInfo, Person, RetentionPolicy,
    RetentionScope, Rights, RuleSubject, RuleValue, RuleWatch, SourceId, SourceKind, SourceSpec,
    SourceState, StoreId, StoreInfo, SyncBatch, TimeRange, User, key, new_id,
};
use posthouse_testkit::{DOMAIN, TestNode, actor};
use serde_json::{Value, json};
use uuid::Uuid;

use super::{explain, get, preview, problems, set, set_exemptions};
use crate::{
    AdminContext, Administrator, account, restrictions,
    sites::schedule::{due_moves, stranded},
    templates,
};

const OTHER: DomainId = DomainId(Uuid::from_u128(99));

fn id(number: u8) -> AccountId {
    AccountId(Uuid::from_u128(number.into()))
}

fn rules(rules: &Value) -> AccountRulesView {
    serde_json::from_value(json!({ "rules": rules })).unwrap()
}

struct Company {
    node: TestNode,
    admin: AdminContext,
    source: SourceSpec,
}

impl Company {
    async fn start() -> Self {
        let node = TestNode::builder().start().await;
        let kind = SourceKind::ActiveDirectory;
        let source = SourceSpec {
            directory_domain: "ad.test".into(),
            bind_name: "reader@ad.test".into(),
            ..SourceSpec::new(SourceId(new_id()), node.domain, "AD", kind)
        };
        node.change(Change::PutSource(Box::new(source.clone()))).await;
        node.put_domain(OTHER, "other.test", &[]).await;
        let admin = AdminContext {
            directory: node.directory.clone(),
            auth: node.auth.clone(),
            stores: node.stores.clone(),
            env: node.env.clone(),
            caller: Administrator { actor: actor(), rights: Rights::Full, domain_scope: None },
        };
        Self { node, admin, source }
    }

    fn entry(&self, number: u8, name: &str, kind: AccountKind) -> Account {
        let dn = format!("CN={name},OU=Staff,DC=ad,DC=test");
        let origin = AccountOrigin::Mapped { source: self.source.id, key: vec![number], dn };
        Account { origin, ..Account::new(id(number), self.node.domain, name, kind) }
    }

    /// Returns the entry of the user `u<number>`.
    fn user(&self, number: u8, given: &str, surname: &str) -> Account {
        let person =
            Person { given_name: given.into(), surname: surname.into(), ..Person::default() };
        let user = AccountKind::User(User { person, ..User::default() });
        self.entry(number, &format!("u{number}"), user)
    }

    fn group(&self, number: u8, members: &[u8]) -> Account {
        let members = members.iter().copied().map(id).collect();
        let group = AccountKind::Group(GroupInfo { members, rights: Rights::None });
        self.entry(number, &format!("g{number}"), group)
    }

    fn batch(&self, upserts: Vec<Account>, disables: Vec<(AccountId, String)>) -> Change {
        let source = self.source.id;
        Change::Sync(Box::new(SyncBatch {
            source,
            upserts,
            disables,
            watermark: None,
            problem: None,
        }))
    }

    /// Stores entries and applies the rules, as a sync does.
    async fn sync(&self, upserts: Vec<Account>) {
        let (change, mut affected) = (self.batch(upserts, Vec::new()), AffectedAccounts::default());
        self.node.directory.note_affected(&change, &mut affected);
        self.node.change(change).await;
        self.node.directory.apply_account_rules(affected).await.unwrap();
    }

    async fn set(&self, list: Value) {
        set(&self.admin, &self.source, &rules(&list)).await.unwrap();
    }

    fn preview(&self, list: &Value) -> AccountRulesPreview {
        preview(&self.admin, &self.source, &rules(list), 0, 100).unwrap()
    }

    async fn template(&self, template: Value) -> Uuid {
        templates::create(&self.admin, serde_json::from_value(template).unwrap()).await.unwrap().0
    }

    async fn exempt(&self, number: u8, exempt: &[RuleValue]) {
        let input = RuleExemptionsInput { exempt: exempt.to_vec() };
        set_exemptions(&self.admin, id(number).0, &input).await.unwrap();
    }

    fn account(&self, number: u8) -> Account {
        (*self.node.directory.account(id(number)).unwrap()).clone()
    }

    /// Returns the period for all folders that a user inherits in `days` days, after a run then.
    async fn period_after(&self, number: u8, days: u64) -> Option<u32> {
        let directory = &self.node.directory;
        let now = self.node.env.clock.now().after(Duration::from_hours(days * 24));
        directory.record_retention(now).await.unwrap();
        let of_domain = |domain| directory.domain_retention(domain);
        directory.inherited_retention(&self.account(number), now, of_domain).unwrap().all
    }

    /// Returns the entry of a user in another organisational unit.
    fn user_in(&self, number: u8, unit: &str) -> Account {
        let dn = format!("CN=u{number},OU={unit},DC=ad,DC=test");
        let origin = AccountOrigin::Mapped { source: self.source.id, key: vec![number], dn };
        Account { origin, ..self.user(number, "Anna", "Berg") }
    }

    fn primary(&self, number: u8) -> String {
        self.node.directory.address_of(&self.account(number)).unwrap()
    }

    fn reaches(&self, address: &str, number: u8) -> bool {
        self.node.directory.resolve(address).targets == [DeliveryTarget::Mailbox(id(number))]
    }

    fn origin(&self, number: u8, value: RuleValue) -> (SettingOrigin, Option<usize>) {
        let settings = explain(&self.admin, id(number).0).unwrap().settings;
        let found = settings.iter().find(|one| one.effective.value() == value).unwrap();
        (found.origin, found.rule)
    }
}

fn address(local: &str) -> String {
    format!("{local}@{DOMAIN}")
}

#[tokio::test]
async fn namesakes_get_the_previewed_addresses_and_keep_them() {
    let company = Company::start().await;
    let listed = Account { addresses: vec![address("boss")], ..company.user(3, "Anna", "Berg") };
    let users = [1, 2].map(|number| company.user(number, "Anna", "Berg"));
    company.sync(users.into_iter().chain([listed]).collect()).await;
    let list = json!([{"kind": "everyone", "addresses": ["{given}.{surname}"]}]);
    let items = company.preview(&list).items;
    let predicted: Vec<_> = items.iter().map(|item| item.changes[0].after.clone()).collect();
    let expected = ["anna.berg", "anna.berg2", "anna.berg3"].map(address);
    assert_eq!(predicted, expected.clone().map(|one| UserSetting::Addresses(vec![one])));

    company.set(list.clone()).await;
    assert!((1..).zip(&expected).all(|(number, one)| company.reaches(one, number)));
    assert_eq!([2, 3].map(|one| company.primary(one)), ["anna.berg2", "boss"].map(address));
    assert_eq!(company.preview(&list).total, 0);

    company.sync(vec![company.user(1, "Anna", "Müller"), company.user(4, "Anna", "Berg")]).await;
    let primaries = [1, 2, 4].map(|one| company.primary(one));
    assert_eq!(primaries, ["anna.mueller", "anna.berg2", "anna.berg4"].map(address));
    assert!(company.reaches(&address("anna.berg"), 1));
}

#[tokio::test]
async fn address_of_a_removed_account_is_not_generated_again() {
    let company = Company::start().await;
    let former = company.node.add_user("anna.berg", User::default()).await;
    company.node.change(Change::RemoveAccount(former)).await;
    company.set(json!([{"kind": "everyone", "addresses": ["{given}.{surname}"]}])).await;
    company.sync(vec![company.user(1, "Anna", "Berg")]).await;
    assert_eq!(company.primary(1), address("anna.berg2"));
}

#[tokio::test]
async fn addresses_of_a_template_do_not_become_primary() {
    let company = Company::start().await;
    let template = company.template(json!({"name": "t", "addresses": ["{g}{surname}"]})).await;
    company.set(json!([{"kind": "everyone", "template": template}])).await;
    company.sync(vec![company.user(1, "Anna", "Berg")]).await;
    assert_eq!(company.primary(1), address("u1"));
    assert!(company.reaches(&address("aberg"), 1));
}

#[tokio::test]
async fn members_move_to_the_domain_of_their_group_unless_they_have_left_or_are_exempt() {
    let company = Company::start().await;
    let users = [1, 2, 3].map(|number| company.user(number, "Anna", "Berg"));
    let groups = [company.group(20, &[]), company.group(21, &[1, 2, 3])];
    company.sync(users.into_iter().chain(groups).collect()).await;
    let leaver = (id(2), SourceState::Removed.reason().to_owned());
    company.node.change(company.batch(Vec::new(), vec![leaver])).await;
    company.exempt(3, &[RuleValue::Domain]).await;
    company.set(json!([{"kind": "group", "value": id(20).0, "domain": OTHER.0}])).await;

    company.sync(vec![company.group(20, &[21])]).await;
    let home = company.node.domain;
    assert_eq!([1, 2, 3].map(|one| company.account(one).domain), [OTHER, home, home]);
    assert!(company.reaches("u1@other.test", 1) && company.reaches(&address("u1"), 1));
    company.sync(vec![company.group(21, &[])]).await;
    assert_eq!(company.account(1).domain, home);
}

#[tokio::test]
async fn new_user_is_created_in_the_domain_of_the_listed_address() {
    let company = Company::start().await;
    let directory = &company.node.directory;
    company.set(json!([{"kind": "everyone", "domain_from_address": true}])).await;
    let account =
        Account { addresses: vec!["anna@other.test".into()], ..company.user(1, "Anna", "Berg") };
    let subject = RuleSubject { account: &account, groups: &[], site_attribute: "" };
    let first = directory.initial_addressing(&directory.site_rules(company.source.id), subject);
    let sync = company.batch(vec![account], Vec::new());
    directory.change(actor(), Change::All(vec![first.unwrap(), sync])).await.unwrap();
    assert_eq!(company.account(1).domain, OTHER);
    assert!(!company.reaches(&address("u1"), 1));
}

#[tokio::test]
async fn own_value_precedes_the_first_rule_that_sets_it_and_then_the_default() {
    let company = Company::start().await;
    let directory = &company.node.directory;
    let users = [1, 2].map(|number| company.user(number, "Anna", "Berg"));
    company.sync(users.into_iter().chain([company.group(20, &[1])]).collect()).await;
    let global = RetentionPolicy { junk: Some(7), ..RetentionPolicy::default() };
    company.node.change(global.set(RetentionScope::All)).await;
    let small = json!({"name": "small", "quota_bytes": 1000, "quota_items": 10,
        "own_domain_only": true, "max_message_bytes": 500});
    let small = company.template(small).await;
    let large = company.template(json!({"name": "large", "quota_bytes": 9000})).await;
    let list = json!([
        {"kind": "group", "value": id(20).0, "template": small},
        {"kind": "everyone", "template": large, "retention": {"trash": 30},
            "device_policy": {"pin_required": true}, "disclaimer": {"text": "Regards"}},
        {"kind": "ou", "value": "OU=Gone,DC=ad,DC=test", "retention": {"trash": 1}},
    ]);
    let preview = company.preview(&list);
    assert_eq!((preview.matches, preview.shorter_retention), (vec![1, 2, 0], 2));
    company.set(list).await;
    assert!(problems(directory, &company.source)[0].starts_with("rule 3: no account is in"));

    let quotas = || [1, 2].map(|one| directory.quota(&company.account(one)));
    assert_eq!(quotas(), [(Some(1000), Some(10)), (Some(9000), None)]);
    assert_eq!(directory.outgoing_size_limit(&company.account(1)), Ok(Some(500)));
    let mut targets = vec![DeliveryTarget::Remote("someone@remote.test".into())];
    assert!(directory.apply_mail_limits(Some(id(1)), &mut targets).unwrap().sender);
    let retention = directory.retention(id(1)).unwrap();
    assert_eq!((retention.junk, retention.trash), (Some(7), Some(30)));
    assert!(directory.device_policy(id(1)).pin_required);
    assert_eq!(company.origin(1, RuleValue::QuotaBytes), (SettingOrigin::Rule, Some(1)));
    assert_eq!(company.origin(1, RuleValue::Disclaimer), (SettingOrigin::Rule, Some(2)));
    assert_eq!(company.origin(1, RuleValue::Site), (SettingOrigin::Default, None));

    let before = company.account(1);
    let mut unlimited = before.clone();
    if let AccountKind::User(user) = &mut unlimited.kind {
        user.quota_bytes = account::quota_bytes(&company.admin, 0);
    }
    account::replace(&company.admin, &before, unlimited).await.unwrap();
    company.exempt(1, &[RuleValue::OwnDomainOnly, RuleValue::DevicePolicy]).await;
    assert_eq!(quotas(), [(None, Some(10)), (Some(9000), None)]);
    assert!(!directory.mail_limits(id(1)).unwrap().own_domain_only);
    assert!(!directory.device_policy(id(1)).pin_required);
    assert_eq!(company.origin(1, RuleValue::QuotaBytes), (SettingOrigin::Exception, Some(1)));
}

#[tokio::test]
async fn protocol_that_a_rule_turns_off_can_be_turned_on_for_one_user() {
    let company = Company::start().await;
    company.sync(vec![company.user(1, "Anna", "Berg")]).await;
    let template = company.template(json!({"name": "t", "protocols": {"pop3": false}})).await;
    company.set(json!([{"kind": "everyone", "template": template}])).await;
    for (is_on, origin) in [
        (false, SettingOrigin::Rule),
        (true, SettingOrigin::Exception),
        (false, SettingOrigin::Rule),
    ] {
        let wanted = [("pop3".to_owned(), is_on)].into();
        let changes = restrictions::protocol_changes(&company.admin, &company.account(1), &wanted);
        for change in changes.unwrap() {
            company.node.change(change).await;
        }
        assert_eq!(company.node.auth.disabled_services(id(1)).contains(Service::Pop3), !is_on);
        assert_eq!(company.origin(1, RuleValue::Protocols).0, origin);
    }
}

#[tokio::test]
async fn invalid_rules_and_templates_are_refused() {
    let company = Company::start().await;
    let grouped = json!({"name": "t", "groups": [new_id()]});
    let template = company.template(grouped.clone()).await;
    for (rule, expected) in [
        (json!({"kind": "everyone"}), "sets no value"),
        (json!({"kind": "everyone", "template": template}), "cannot add users to groups"),
        (json!({"kind": "everyone", "template": new_id()}), "template does not exist"),
        (json!({"kind": "everyone", "domain": new_id()}), "domain does not exist"),
        (json!({"kind": "everyone", "addresses": ["{sn}"]}), "not a valid address pattern"),
        (json!({"kind": "everyone", "addresses": ["{name}@remote.test"]}), "hosted domain"),
        (json!({"kind": "everyone", "retention": {"all": 1}}), "at least"),
        (json!({"kind": "group", "value": new_id(), "domain": OTHER.0}), "group does not exist"),
    ] {
        let error = set(&company.admin, &company.source, &rules(&json!([rule]))).await.unwrap_err();
        assert!(format!("{error:?}").contains(expected), "{error:?}");
    }
    let used = company.template(json!({"name": "used"})).await;
    company.set(json!([{"kind": "everyone", "template": used}])).await;
    let with_rights =
        Template { name: "used".into(), rights: Rights::Full.into(), ..Template::default() };
    assert!(templates::update(&company.admin, used, with_rights).await.is_err());
    assert!(templates::remove(&company.admin, used).await.is_err());
}

#[tokio::test]
async fn unreadable_rules_erase_nothing_and_lift_no_restriction() {
    let company = Company::start().await;
    let directory = &company.node.directory;
    company.set(json!([{"kind": "everyone", "addresses": ["{given}"]}])).await;
    company.sync(vec![company.user(1, "Anna", "Berg")]).await;
    let (space, key) = (DocumentSpace::SiteRules, company.source.id.0.as_bytes().to_vec());
    company.node.change(Change::PutDocument { space, key, value: Some("{".into()) }).await;
    directory.apply_account_rules(AffectedAccounts::All).await.unwrap();
    assert_eq!(company.primary(1), address("anna"));
    assert!(get(directory, company.source.id).is_err());
    assert!(directory.retention(id(1)).is_err() && directory.mail_limits(id(1)).is_err());
    assert!(company.node.auth.disabled_services(id(1)).contains(Service::Imap));
}

#[tokio::test]
async fn changed_group_affects_only_those_who_join_or_leave() {
    let company = Company::start().await;
    let users = [1, 2, 3].map(|number| company.user(number, "Anna", "Berg"));
    let groups = [company.group(21, &[1, 2]), company.group(20, &[21])];
    company.sync(users.into_iter().chain(groups).collect()).await;
    let mut watch = RuleWatch::new(&company.node.directory);
    assert_eq!(watch.take_affected(), AffectedAccounts::All);
    company.set(json!([{"kind": "group", "value": id(20).0, "retention": {"junk": 9}}])).await;
    assert_eq!(watch.take_affected(), AffectedAccounts::All);
    company.sync(vec![company.group(21, &[2, 3])]).await;
    assert_eq!(watch.take_affected(), AffectedAccounts::Only([1, 3, 21].map(id).into()));
}

#[tokio::test]
async fn misplaced_mailboxes_move_only_within_the_schedule() {
    let company = Company::start().await;
    let (node, directory) = (&company.node, &company.node.directory);
    node.change(Change::SetLevel(posthouse_cluster::LEVEL)).await;
    let add_site = async |number: u8, site: &str| {
        let (id, host) = (u64::from(number), format!("n{number}.example.test"));
        let (site, level, key) = (site.into(), posthouse_cluster::LEVEL, vec![number; 32]);
        node.change(Change::PutNode(NodeInfo {
            id,
            host,
            site,
            level,
            key,
            ..NodeInfo::default()
        }))
        .await;
        let store =
            StoreInfo { id: StoreId(id), home: id, replicas: vec![id], ..StoreInfo::default() };
        node.change(Change::PutStore(store)).await;
    };
    add_site(1, "main").await;
    company.sync(vec![company.user(1, "Anna", "Berg")]).await;
    add_site(2, "branch").await;
    node.change(Change::put(id(1), &AccountSite { site: "branch".into() })).await;
    assert_eq!((due_moves(directory, &actor()).len(), stranded(directory)), (0, vec![id(1)]));

    node.set(key::SITE_MOVE_SCHEDULE, "\"moves\"").await;
    for (times, expected) in [("2001-01-01", 0), ("daily", 1)] {
        let range = TimeRange { times: times.into(), ..TimeRange::default() };
        node.change(TimeRange::set("moves", Some(&range))).await;
        assert_eq!(due_moves(directory, &actor()).len(), expected, "{times}");
        assert!(stranded(directory).is_empty());
    }
    node.change(Change::All(due_moves(directory, &actor()))).await;
    assert!(due_moves(directory, &actor()).is_empty());
}

#[tokio::test]
async fn rules_of_a_removed_connection_pass_only_to_a_successor_without_rules() {
    let company = Company::start().await;
    let directory = &company.node.directory;
    let template = company.template(json!({"name": "t"})).await;
    company.set(json!([{"kind": "everyone", "template": template, "retention": {"all": 0}}])).await;
    company.sync(vec![company.user(1, "Anna", "Berg")]).await;
    company.node.change(Change::RemoveSource(company.source.id)).await;
    templates::remove(&company.admin, template).await.unwrap();

    let successor = SourceSpec { id: SourceId(new_id()), ..company.source.clone() };
    company.node.change(Change::PutSource(Box::new(successor.clone()))).await;
    assert!(directory.inherit_account_rules(&successor, [id(2)]).is_none());
    company.node.change(directory.inherit_account_rules(&successor, [id(1)]).unwrap()).await;
    assert_eq!(directory.account_rules(successor.id), directory.account_rules(company.source.id));
    assert!(directory.inherit_account_rules(&successor, [id(1)]).is_none());
}

#[tokio::test]
async fn local_user_keeps_the_values_of_the_rules() {
    let company = Company::start().await;
    let (node, directory) = (&company.node, &company.node.directory);
    let global = RetentionPolicy { all: Some(30), ..RetentionPolicy::default() };
    node.change(global.set(RetentionScope::All)).await;
    let template = json!({"name": "t", "quota_bytes": 1000, "own_domain_only": true,
        "protocols": {"pop3": false}});
    let template = company.template(template).await;
    let users = [1, 2].map(|number| company.user(number, "Anna", "Berg"));
    company.sync(users.into_iter().chain([company.group(20, &[1, 2])]).collect()).await;
    let rule = json!({"kind": "group", "value": id(20).0, "template": template,
        "retention": {"all": 3650}});
    company.set(json!([rule, {"kind": "everyone", "retention": {"all": 60}}])).await;
    company.sync(vec![company.group(20, &[1])]).await;
    let leaver = (id(2), SourceState::Removed.reason().to_owned());
    node.change(company.batch(Vec::new(), vec![leaver])).await;

    let accounts = vec![id(1).0, id(2).0];
    let input = posthouse_api_types::MakeLocalInput { accounts, ..Default::default() };
    for result in crate::links::make_local(&company.admin, &input).await.unwrap() {
        assert_eq!(result.problem, None);
        assert_eq!(result.converted, [posthouse_api_types::ConvertedSetting::RuleValues]);
    }
    assert_eq!(company.account(1).origin, AccountOrigin::Local);
    assert_eq!([1, 2].map(|one| directory.retention(id(one)).unwrap().all), [Some(3650); 2]);
    assert_eq!(directory.quota(&company.account(1)), (Some(1000), None));
    assert!(directory.mail_limits(id(1)).unwrap().own_domain_only);
    assert!(node.auth.disabled_services(id(1)).contains(Service::Pop3));
}

#[tokio::test]
async fn domain_that_a_rule_names_is_in_use() {
    let company = Company::start().await;
    let directory = &company.node.directory;
    let other = directory.domain_by_name("other.test").unwrap();
    let template = company.template(json!({"name": "t", "addresses": ["{g}@other.test"]})).await;
    for (rule, is_used) in [
        (json!({"kind": "everyone", "domain": OTHER.0}), true),
        (json!({"kind": "everyone", "addresses": ["{name}@other.test"]}), true),
        (json!({"kind": "everyone", "template": template}), true),
        (json!({"kind": "everyone", "addresses": ["{name}"]}), false),
    ] {
        company.set(json!([rule])).await;
        let result = crate::domain_names::check_removal(&company.admin, &other).await;
        assert_eq!(result.is_err(), is_used, "{rule}");
    }
}

#[tokio::test]
async fn former_periods_are_explained_while_they_are_in_force() {
    let company = Company::start().await;
    company.sync(vec![company.user(1, "Anna", "Berg"), company.group(20, &[1])]).await;
    let long = json!({"kind": "group", "value": id(20).0, "retention": {"all": 3650}});
    company.set(json!([long, {"kind": "everyone", "retention": {"all": 90}}])).await;
    let explained = || {
        let mut settings = explain(&company.admin, id(1).0).unwrap().settings.into_iter();
        settings.find_map(|one| match one.effective {
            UserSetting::Retention(periods) => Some((one.origin, periods.all)),
            _ => None,
        })
    };
    assert_eq!(explained(), Some((SettingOrigin::Rule, Some(3650))));
    company.sync(vec![company.group(20, &[])]).await;
    assert_eq!(explained(), Some((SettingOrigin::FormerPeriods, Some(3650))));
    company.period_after(1, 0).await;
    company.period_after(1, 31).await;
    assert_eq!(explained(), Some((SettingOrigin::Rule, Some(90))));
}

#[tokio::test]
async fn only_an_administrator_shortens_retention_at_once() {
    #[derive(Clone, Copy, Debug)]
    enum Event {
        LosesGroup,
        Becomes(SourceState),
        RulesDeleted,
        RulesUnreadable,
        ConnectionRemoved,
        OtherRulesApply,
        MovesToOtherDomain,
        DaysPass(u64),
    }
    use Event::*;
    use SourceState::{Disabled, Shared};

    // The expected periods are those at first, and after the grace period.
    let cases: [(&[Event], [u32; 2]); 10] = [
        (&[LosesGroup], [3650, 60]),
        (&[LosesGroup, DaysPass(0), Becomes(Disabled)], [3650, 3650]),
        (&[LosesGroup, DaysPass(0), Becomes(Shared)], [3650, 3650]),
        (&[LosesGroup, DaysPass(0), DaysPass(31), Becomes(Disabled)], [60, 60]),
        (&[Becomes(Disabled), LosesGroup, RulesDeleted], [3650, 3650]),
        (&[RulesDeleted], [60, 60]),
        (&[OtherRulesApply], [3650, 90]),
        (&[RulesUnreadable, ConnectionRemoved], [3650, 3650]),
        (&[RulesDeleted, MovesToOtherDomain], [60, 30]),
        (&[LosesGroup, DaysPass(0), RulesDeleted], [3650, 60]),
    ];
    let all = |days| RetentionPolicy { all: Some(days), ..RetentionPolicy::default() };
    for (events, expected) in cases {
        let company = Company::start().await;
        let (node, source) = (&company.node, company.source.id);
        node.change(all(60).set(RetentionScope::All)).await;
        node.change(all(30).set(RetentionScope::Domain(OTHER))).await;
        company.sync(vec![company.user(1, "Anna", "Berg"), company.group(20, &[1])]).await;
        company
            .set(json!([{"kind": "group", "value": id(20).0, "retention": {"all": 3650}}]))
            .await;
        let store_rules = async |text: String| {
            let (space, key) = (DocumentSpace::SiteRules, source.0.as_bytes().to_vec());
            node.change(Change::PutDocument { space, key, value: Some(text) }).await;
        };
        for event in events {
            match *event {
                LosesGroup => company.sync(vec![company.group(20, &[])]).await,
                Becomes(state) => {
                    node.change(Change::SetState { account: id(1), state: state.encode() }).await;
                }
                RulesDeleted => company.set(json!([])).await,
                RulesUnreadable => store_rules("{".into()).await,
                ConnectionRemoved => {
                    node.change(Change::RemoveSource(source)).await;
                }
                OtherRulesApply => {
                    let rule = json!({"condition": "everyone", "retention": {"all": 90}});
                    store_rules(json!({"rules": [rule]}).to_string()).await;
                }
                MovesToOtherDomain => {
                    let rule = json!({"condition": "everyone", "domain": {"fixed": OTHER.0}});
                    store_rules(json!({"rules": [rule]}).to_string()).await;
                    node.directory.apply_account_rules(AffectedAccounts::All).await.unwrap();
                }
                DaysPass(days) => {
                    company.period_after(1, days).await;
                }
            }
        }
        let periods = [company.period_after(1, 0).await, company.period_after(1, 31).await];
        assert_eq!(periods, expected.map(Some), "{events:?}");
    }
}

#[tokio::test]
async fn users_who_all_leave_a_unit_lose_its_values() {
    let company = Company::start().await;
    company.sync((1..=8).map(|one| company.user_in(one, "Sales")).collect()).await;
    company
        .set(json!([{"kind": "ou", "value": "OU=Sales,DC=ad,DC=test", "domain": OTHER.0}]))
        .await;
    assert_eq!(company.account(1).domain, OTHER);
    company.sync((1..=8).map(|one| company.user_in(one, "Trade")).collect()).await;
    assert_eq!(company.account(1).domain, company.node.domain);
}

#[tokio::test]
async fn saves_for_a_large_source_leave_the_work_to_the_next_run() {
    let company = Company::start().await;
    let directory = &company.node.directory;
    company.sync(vec![company.user(1, "Anna", "Berg")]).await;
    company.set(json!([{"kind": "everyone", "retention": {"all": 3650}}])).await;
    let filler = |number: u16| {
        let (name, key) = (format!("f{number}"), number.to_be_bytes().to_vec());
        let dn = format!("CN={name},DC=ad,DC=test");
        let origin = AccountOrigin::Mapped { source: company.source.id, key, dn };
        Account { id: AccountId(new_id()), name, origin, ..company.group(20, &[]) }
    };
    for batch in 0..4 {
        company.sync((batch * 500..(batch + 1) * 500).map(filler).collect()).await;
    }
    for days in [365, 90] {
        let rule =
            json!({"kind": "everyone", "retention": {"all": days}, "addresses": ["{given}"]});
        company.set(json!([rule])).await;
    }
    let state = || (company.primary(1), directory.retention(id(1)).unwrap().all);
    assert_eq!(state(), (address("u1"), Some(3650)));

    directory.accept_retention().await.unwrap();
    directory.apply_account_rules(AffectedAccounts::All).await.unwrap();
    assert_eq!(state(), (address("anna"), Some(90)));
    assert!(!directory.contains::<posthouse_directory::SupersededRules>(company.source.id));
}

#[tokio::test]
async fn rules_and_templates_follow_a_renamed_domain() {
    let company = Company::start().await;
    let directory = &company.node.directory;
    let template = json!({"name": "t", "addresses": ["{g}{surname}@other.test"]});
    let template = company.template(template).await;
    let rule = json!({"kind": "everyone", "template": template, "domain": OTHER.0,
        "addresses": ["{given}@other.test"]});
    company.set(json!([rule])).await;
    // The first change leaves the former name as an alias, and the second one removes it.
    for _ in 0..2 {
        let (name, aliases, description) = ("new.test".into(), Vec::new(), String::new());
        let domain = Domain { id: OTHER, name, aliases, primary: false, description };
        company.node.change(Change::PutDomain(domain)).await;
        let stored = directory.get::<Template>(template).unwrap().unwrap();
        assert_eq!(stored.addresses, ["{g}{surname}@new.test"]);
    }
    company.sync(vec![company.user(1, "Anna", "Berg")]).await;
    for local in ["u1", "anna", "aberg"] {
        assert!(company.reaches(&format!("{local}@new.test"), 1), "{local}");
    }
}
