//! Tests the step that applies rules, out-of-office replies and delegates.

use posthouse_directory::{AccountId, AccountKind, AccountState, Delegate, User};
use posthouse_filter::rules::{Action, UserRule, UserRules};
use posthouse_import::{
    ImportProblem,
    settings::{
        MailboxSettings, ReplyText, RuleAction, RuleComparison, RuleTest, SourceDelegate,
        SourceReply, SourceRule,
    },
};

use super::{
    company::{Company, remarks},
    objects::event,
    report::counts,
    *,
};

/// A source with settings, and with one event that it has changed in conversion.
struct SettingsSource(MailboxSettings);

impl ImportSource for SettingsSource {
    fn folders(&mut self) -> BoxFuture<'_, Result<Listing<SourceFolder>, SourceError>> {
        Box::pin(async { Ok(vec![folder("Calendar", FolderRole::Calendar)].into()) })
    }

    fn list<'a>(
        &'a mut self,
        _: &'a SourceFolder,
    ) -> BoxFuture<'a, Result<Listing<SourceItem>, SourceError>> {
        Box::pin(async {
            Ok(vec![SourceItem { key: "item".into(), ..SourceItem::default() }].into())
        })
    }

    fn fetch<'a>(
        &'a mut self,
        _: &'a SourceFolder,
        _: &'a [SourceItem],
        _: &'a [SourceItem],
    ) -> BoxFuture<'a, Result<Vec<FetchResult>, SourceError>> {
        Box::pin(async { Ok(vec![FetchResult::Bytes(event("a", "Lunch").into())]) })
    }

    fn take_conversion_notes(&mut self, _: &str) -> Vec<ImportProblem> {
        vec![ImportProblem::new("Lunch", "it was changed")]
    }

    fn settings(&mut self) -> BoxFuture<'_, Result<Option<MailboxSettings>, SourceError>> {
        Box::pin(async { Ok(Some(self.0.clone())) })
    }
}

fn folder(path: &str, role: FolderRole) -> SourceFolder {
    SourceFolder {
        key: path.into(),
        path: path.split('/').map(str::to_owned).collect(),
        role,
        ..SourceFolder::default()
    }
}

/// Each group of conditions is a field with its alternatives.
fn rule(name: &str, groups: &[(&str, &str)], action: RuleAction) -> SourceRule {
    let group = |(field, texts): &(&str, &str)| {
        let test = |text: &str| RuleTest {
            field: (*field).into(),
            comparison: RuleComparison::Contains,
            text: text.into(),
        };
        texts.split(' ').map(test).collect()
    };
    SourceRule {
        name: name.into(),
        is_enabled: true,
        conditions: groups.iter().map(group).collect(),
        actions: vec![action],
        stops: true,
    }
}

fn settings(word: &str, delegate: &str) -> MailboxSettings {
    let internal = ReplyText { plain: word.into(), html: None };
    MailboxSettings {
        rules: Some(vec![rule(word, &[], RuleAction::MarkRead)]),
        out_of_office: Some(SourceReply { is_enabled: true, internal, ..SourceReply::default() }),
        delegates: Some(vec![SourceDelegate { name: delegate.into(), sees_private: false }]),
        ..MailboxSettings::default()
    }
}

/// Runs a migration, and compares the remarks about the settings with these beginnings.
async fn copy(company: &Company, owner: AccountId, settings: MailboxSettings, expected: &[&str]) {
    let all = remarks(&company.copy(owner, Box::new(SettingsSource(settings))).await);
    // Only the first run fetches the event, but each report replaces the one before.
    assert_eq!(all[0], "Calendar: Lunch: it was changed");
    let is_match = all.len() == expected.len() + 1
        && all[1..].iter().zip(expected).all(|(one, start)| one.starts_with(start));
    assert!(is_match, "{all:#?}");
}

async fn state(company: &Company) -> String {
    let anna = company.id("anna");
    let UserRules { rules, away } = company.rules(anna).await.unwrap_or_default();
    let directory = &company.node.directory;
    let delegates = directory
        .delegates_of(anna)
        .into_iter()
        .map(|id| directory.account(id).unwrap().name.clone());
    format!(
        "{} | {} | {}",
        String::from_iter(rules.into_iter().map(|it| it.name)),
        away.text,
        String::from_iter(delegates)
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn a_setting_follows_the_source_until_it_is_changed_here() {
    let company = Company::new().await;
    let anna = company.id("anna");
    copy(&company, anna, settings("one", "ben"), &[]).await;
    assert_eq!(state(&company).await, "one | one | ben");
    copy(&company, anna, settings("two", "chen"), &[]).await;
    copy(&company, anna, MailboxSettings::default(), &[]).await;
    assert_eq!(state(&company).await, "two | two | chen");

    let mut own = company.rules(anna).await.unwrap();
    own.rules[0].name = "mine".into();
    company.put_script(anna, own.to_script().unwrap()).await;
    company.node.change(Delegate { owner: anna, delegate: company.id("chen") }.set(false)).await;
    let kept = [
        ": the rule \"three\": the setting differs",
        ": the delegate chen@example.test: the setting differs",
    ];
    copy(&company, anna, settings("three", "chen"), &kept).await;
    assert_eq!(state(&company).await, "mine | three | ");

    let after_cutover =
        MigrationRun { syncs_changes: false, ..company.run(anna, MigrationJob::Copy) };
    Company::execute(after_cutover, Box::new(SettingsSource(settings("four", "ben")))).await;
    assert_eq!(state(&company).await, "mine | three | ");

    company.put_script(anna, "keep;".into()).await;
    let missing = [
        "! : the rules: the script",
        "! : the out-of-office reply: the script",
        "! : the delegate nobody",
    ];
    copy(&company, anna, settings("five", "nobody"), &missing).await;
    assert_eq!(company.rules(anna).await, None);
}

#[tokio::test(flavor = "multi_thread")]
async fn settings_are_counted_and_stay_in_the_report_after_the_cutover() {
    let company = Company::new().await;
    let anna = company.id("anna");
    let mut all = settings("one", "ben");
    all.skipped_rules = 1;
    all.rules.as_mut().unwrap().push(rule("invalid", &[], RuleAction::Redirect("no one".into())));
    all.delegates
        .as_mut()
        .unwrap()
        .push(SourceDelegate { name: "gone".into(), sees_private: false });
    let run = async |job, syncs_changes| {
        let run = MigrationRun { syncs_changes, ..company.run(anna, job) };
        Company::execute(run, Box::new(SettingsSource(all.clone()))).await
    };

    let dry_run = run(MigrationJob::DryRun, true).await;
    assert_eq!(counts(&dry_run), "Events 0/1, Delegates 0/2, Rules 0/3, OutOfOffice 0/1");
    let last = run(MigrationJob::Copy, true).await;
    assert_eq!(counts(&last), "Events 1/1, Delegates 1/2, Rules 1/3, OutOfOffice 1/1");
    assert_eq!(remarks(&last).len(), 3, "{:#?}", remarks(&last));
    for _ in 0..2 {
        let later = run(MigrationJob::Copy, false).await;
        assert_eq!((counts(&later), remarks(&later)), (counts(&last), remarks(&last)));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn imported_forwarding_stays_first_and_edited_rules_stay() {
    let company = Company::new().await;
    let anna = company.id("anna");
    let rules = vec![UserRule::forwarding(&["chen@example.test".into()], true)];
    company.put_script(anna, UserRules { rules, ..Default::default() }.to_script().unwrap()).await;
    copy(&company, anna, settings("one", "ben"), &[]).await;
    assert_eq!(state(&company).await, "Forwardingone | one | ben");
    for (index, word, remarks, expected) in [
        (0, "two", &[][..], "Forwardingtwo | two | ben"),
        (1, "three", &[": the rule \"three\": the setting differs"], "Forwardingtwo | three | ben"),
    ] {
        let mut own = company.rules(anna).await.unwrap();
        own.rules[index].disabled = true;
        company.put_script(anna, own.to_script().unwrap()).await;
        copy(&company, anna, settings(word, "ben"), remarks).await;
        assert_eq!(state(&company).await, expected);
        assert!(company.rules(anna).await.unwrap().rules[index].disabled);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn rules_are_split_and_those_that_are_refused_are_named() {
    let company = Company::new().await;
    let anna = company.id("anna");
    let internal = ReplyText {
        plain: "Away".into(),
        html: Some(format!("<p>Away</p>{}", " ".repeat(40_000))),
    };
    let all = MailboxSettings {
        mail_folders: vec![
            folder("Posteingang", FolderRole::Inbox),
            folder("Posteingang/Bills", FolderRole::Mail),
        ],
        mail_permissions: vec![("Posteingang/Bills".into(), vec![AclEntry::new("user=ben", "lr")])],
        rules: Some(vec![
            rule(
                "mixed",
                &[("subject", "a b"), ("from", "c")],
                RuleAction::Move("Posteingang/Bills".into()),
            ),
            rule("wide", &[("subject", "a b c d e"), ("from", "f g h i")], RuleAction::Delete),
            SourceRule {
                is_enabled: false,
                ..rule("invalid", &[], RuleAction::Redirect("no one".into()))
            },
            rule("either", &[("subject", "a b")], RuleAction::Delete),
        ]),
        out_of_office: Some(SourceReply { is_enabled: true, internal, ..SourceReply::default() }),
        ..MailboxSettings::default()
    };
    let expected = [
        "! Posteingang/Bills: the permissions: the folder does not exist",
        "! : the rule \"wide\": its conditions have more than 16",
        "! : the rule \"invalid\"",
        ": the out-of-office reply: it is now plain text",
    ];
    copy(&company, anna, all, &expected).await;
    let UserRules { rules, away } = company.rules(anna).await.unwrap();
    let shapes = rules
        .iter()
        .map(|it| (&*it.name, it.any, String::from_iter(it.conditions.iter().map(|it| &*it.text))));
    let expected = [("mixed (1)", false, "ac"), ("mixed (2)", false, "bc"), ("either", true, "ab")];
    assert_eq!(
        Vec::from_iter(shapes),
        expected.map(|(name, any, texts)| (name, any, texts.to_owned()))
    );
    assert_eq!(rules[0].actions, [Action::Move("INBOX/Bills".into())]);
    assert_eq!((away.enabled, away.colleagues_only, away.html), (true, true, None));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_delegate_does_not_become_a_member_of_a_shared_mailbox() {
    let company = Company::new().await;
    let shared = AccountState::SharedMailbox;
    let info = company.node.add_account("info", AccountKind::User(User::default()), shared).await;
    company.node.create_mailbox(info, None).await;
    copy(
        &company,
        info,
        settings("one", "ben"),
        &["! : the delegate ben: a member of a shared mailbox"],
    )
    .await;
    assert!(company.node.directory.delegates_of(info).is_empty());
    assert_eq!(company.rules(info).await.unwrap().rules.len(), 1);
}
