//! Tests what the audit log says about each kind of change.

use serde_json::{Value, json};
use uuid::Uuid;

use crate::{
    Account, AccountKind, AccountState, AuditDetails, AuditEntry, Change, DocumentSpace, Domain,
    PasswordVerifier, ResourceInfo, Rights, SettingChange, SourceSpec, User,
    machine::read_audit,
    machine::replay::Rule,
    testing::{DOMAIN, TestDirectory, account, alias, domain, group, id, source, user},
};

const ANNA: u128 = 10;
const BEN: u128 = 11;
const ADMINS: u128 = 12;
const STAFF: u128 = 13;

/// `staff` is a member of `admins`, which grants read-only rights.
fn office(level: u32) -> TestDirectory {
    let mut directory = TestDirectory::at_level_1();
    directory.ok(Change::SetLevel(level));
    directory.put(user(ANNA, "anna", &[]));
    directory.put(user(BEN, "ben", &[]));
    directory.put(group(STAFF, "staff", &[], &[BEN]));
    directory.put(group(ADMINS, "admins", &[], &[STAFF]));
    directory.ok(Change::SetRights { account: id(ADMINS), rights: Rights::ReadOnly });
    directory
}

/// Applies a change and returns its entries, oldest first.
fn entries(directory: &mut TestDirectory, change: Change) -> Vec<AuditEntry> {
    let latest = read_audit(directory.machine.db.connection(), None, 1, |_| true).unwrap();
    directory.ok(change);
    let is_new = |entry: &AuditEntry| entry.sequence > latest[0].sequence;
    let mut added = read_audit(directory.machine.db.connection(), None, 100, is_new).unwrap();
    added.reverse();
    added
}

fn lines(directory: &mut TestDirectory, change: Change) -> Vec<String> {
    entries(directory, change).iter().map(AuditEntry::line).collect()
}

fn put(account: Account) -> Change {
    Change::PutAccount(Box::new(account))
}

fn anna(user: User) -> Change {
    put(account(ANNA, "anna", AccountKind::User(user)))
}

fn set(value: Option<&str>) -> Change {
    let name = "ldap.time_limit_seconds".to_owned();
    Change::Set(SettingChange { name, value: value.map(str::to_owned) })
}

fn key(ids: &[u128]) -> Vec<u8> {
    ids.iter().flat_map(|id| id.to_be_bytes()).collect()
}

fn write(space: DocumentSpace, key: Vec<u8>, value: Value) -> Change {
    Change::PutDocument { space, key, value: (!value.is_null()).then(|| value.to_string()) }
}

fn edit_members(group: u128, add: &[u128], remove: &[u128]) -> Change {
    let [add, remove] = [add, remove].map(|ids| ids.iter().copied().map(id).collect());
    Change::EditMembers { group: id(group), add, remove }
}

#[test]
fn changes_of_objects_name_their_values() {
    let room = ResourceInfo { managers: vec![id(BEN)], ..ResourceInfo::default() };
    let password = Some(PasswordVerifier("$argon2id$secret".into()));
    let described = Domain { description: "Main".into(), ..domain(DOMAIN, "example.test", &[]) };
    let rebound = SourceSpec { bind_secret: vec![1, 2], enabled: false, ..source() };
    let mut directory = office(Rule::AuditDetails.level());
    directory.ok(Change::PutSource(Box::new(source())));
    for (change, expected) in [
        (
            edit_members(ADMINS, &[ANNA], &[]),
            "changed group admins@example.test, which grants the role read-only administrator \
             (members: added anna@example.test)",
        ),
        (
            edit_members(STAFF, &[ANNA], &[BEN]),
            "changed group staff@example.test, which grants the role read-only administrator \
             (members: added anna@example.test, removed ben@example.test)",
        ),
        (
            anna(User { quota_bytes: Some(1000), password, ..User::default() }),
            "changed user anna@example.test (password: changed; quota: none → 1000 bytes)",
        ),
        (
            anna(User { quota_bytes: Some(User::UNLIMITED), ..User::default() }),
            "changed user anna@example.test (quota: 1000 bytes → unlimited)",
        ),
        (
            Change::SetRights { account: id(ANNA), rights: Rights::HelpDesk },
            "changed user anna@example.test (role: none → help desk)",
        ),
        (
            put(user(BEN, "ben", &["b", "bb"])),
            "changed user ben@example.test (primary address: none → b; other addresses: added bb)",
        ),
        (
            Change::SetState { account: id(BEN), state: AccountState::Disabled("left".into()) },
            "changed user ben@example.test (state: enabled → disabled (left))",
        ),
        (
            Change::SetPublished { account: id(BEN), published: false },
            "changed user ben@example.test (address book: listed → hidden)",
        ),
        (
            Change::SetPassword { account: id(BEN), verifier: PasswordVerifier("secret".into()) },
            "set the password of user ben@example.test",
        ),
        (
            put(alias(20, "press", &["x@remote.test"])),
            "created alias press@example.test (state: none → enabled; \
             targets: added x@remote.test; address book: none → listed)",
        ),
        (
            Change::RemoveAccount(id(20)),
            "removed alias press@example.test (state: enabled → none; \
             targets: removed x@remote.test; address book: listed → none)",
        ),
        (
            put(account(21, "hall", AccountKind::Resource(room))),
            "created resource hall@example.test (state: none → enabled; \
             managers: added ben@example.test; type: none → room; address book: none → listed)",
        ),
        (
            Change::PutDomain(described),
            "changed domain example.test (domain aliases: removed example.org; \
             description: none → Main)",
        ),
        (
            Change::PutSource(Box::new(rebound)),
            "changed directory connection AD (enabled: yes → no; bind password: changed)",
        ),
        (set(Some("44")), "set ldap.time_limit_seconds to 44 (value: 30 → 44)"),
        (set(None), "reset ldap.time_limit_seconds to its default 30 (value: 44 → 30)"),
        (
            Change::PutSecret { name: "keytab".into(), ciphertext: b"secret".to_vec() },
            "replaced the secret keytab",
        ),
    ] {
        assert_eq!(lines(&mut directory, change), [expected]);
    }
}

#[test]
fn changes_of_documents_name_their_values() {
    use DocumentSpace as Space;
    let rule = |name: &str, decision: &str| json!({"name": name, "decision": decision});
    let script = |text: &str| json!({"name": "Rules", "text": text});
    for (space, key, old, new, expected) in [
        (
            Space::Appearance,
            key(&[1]),
            json!({"allow": {"forwardOutside": true}}),
            json!({"allow": {"forwardOutside": false}}),
            "changed the webmail appearance setting of example.test \
             (allowed forwarding to external addresses: yes → no)",
        ),
        (
            Space::Identity,
            key(&[ANNA, 99]),
            json!({"textSignature": "Anna"}),
            json!({"textSignature": "A.", "replyTo": [{"email": "x@remote.test"}]}),
            "changed the signature of anna@example.test \
             (Reply-To: added {email: x@remote.test}; text signature: changed)",
        ),
        (
            Space::SieveScript,
            key(&[ANNA, 99]),
            script("keep;"),
            script("REDIRECT :copy \"x@remote.test\";"),
            "changed the Sieve script \"Rules\" of anna@example.test \
             (redirects: added x@remote.test; text: changed)",
        ),
        (
            Space::MailRules,
            key(&[0]),
            json!([rule("a", "junk"), rule("b", "hold")]),
            json!([rule("b", "take"), rule("a", "junk")]),
            "changed the list of mail rules \
             (order: \"a\", \"b\" → \"b\", \"a\"; rule \"b\" decision: hold → take)",
        ),
        (
            Space::Share,
            [key(&[ANNA]), vec![0; 8], key(&[BEN])].concat(),
            json!("read"),
            json!("write"),
            "changed the shared folder for ben@example.test of anna@example.test \
             (value: read → write)",
        ),
        (
            Space::Delegate,
            key(&[ANNA, BEN]),
            Value::Null,
            json!({}),
            "added the delegate ben@example.test of anna@example.test",
        ),
        (
            Space::SenderRestrictions,
            key(&[STAFF]),
            json!({"only": [id(BEN)]}),
            Value::Null,
            "removed the sender restriction of staff@example.test \
             (allowed senders: removed ben@example.test)",
        ),
        (
            Space::Networks,
            b"office".to_vec(),
            json!({"networks": "192.0.2.0/24"}),
            json!({"networks": "192.0.2.0/25"}),
            "changed the network group \"office\" (networks: 192.0.2.0/24 → 192.0.2.0/25)",
        ),
        (
            Space::Relay,
            key(&[0]),
            json!({"host": "a.test", "port": 25, "password": [1]}),
            json!({"host": "b.test", "port": 587, "password": [2]}),
            "changed the smart host (host: a.test → b.test; password: changed; port: 25 → 587)",
        ),
        (
            Space::Credential,
            key(&[ANNA, 6]),
            json!({"verifier": "a", "must_change": false}),
            json!({"verifier": "b", "must_change": true}),
            "changed the password options of anna@example.test \
             (must change the password: none → yes)",
        ),
        (
            Space::ServiceOverride,
            b"imap".to_vec(),
            json!({"port": null}),
            json!({"port": 1143, "addresses": ["192.0.2.1"]}),
            "changed the service configuration \"imap\" \
             (addresses: added 192.0.2.1; port: none → 1143)",
        ),
        (
            Space::DynamicGroup,
            key(&[STAFF]),
            json!({"department": "Sales"}),
            json!({"domain": DOMAIN}),
            "changed the membership condition of staff@example.test \
             (department: Sales → none; domain: none → example.test)",
        ),
        (
            Space::SpamScoring,
            key(&[0]),
            json!({"lists": {}, "rules": {}}),
            json!({"lists": {"hush.list.test": {"score": 1}}, "rules": {"HTML_ONLY": 5}}),
            "changed the spam score configuration (lists: changed; rules HTML_ONLY: none → 5)",
        ),
        (
            Space::AlertSilence,
            key(&[99]),
            json!({"expires": 1_000_000}),
            json!({"expires": 2_000_000}),
            "changed the alert silence (expires: 1970-01-01T00:16:40Z → 1970-01-01T00:33:20Z)",
        ),
    ] {
        let mut directory = office(Rule::AuditDetails.level());
        directory.ok(write(space, key.clone(), old));
        assert_eq!(lines(&mut directory, write(space, key, new)), [expected]);
    }
}

#[test]
fn limited_proxy_grants_are_shown_by_their_effective_values() {
    let plain = |networks: &str| json!({"networks": networks});
    let limited = |networks: &str| {
        let grant = json!({"networks": networks, "services": ["imap"]});
        json!({"networks": "limited, see below", "limited": grant})
    };
    let mut directory = office(Rule::AuditDetails.level());
    for (grant, expected) in [
        (limited(""), "services: added imap"),
        (limited("@office"), "networks: none → @office"),
        (plain("@lan"), "services: removed imap; networks: @office → @lan"),
        (limited("@lan"), "services: added imap"),
        (plain(""), "services: removed imap; networks: @lan → none"),
        (plain("@lan"), "networks: none → @lan"),
    ] {
        let written = entries(&mut directory, write(DocumentSpace::Proxy, key(&[ANNA]), grant));
        assert_eq!(written[0].details.describe_changes(), expected);
    }
}

#[test]
fn every_space_gives_one_entry_and_hides_secrets() {
    let mut directory = office(Rule::AuditDetails.level());
    let mut document = json!({"flag": true, "list": [{"token": "hush"}], "name": [201, 202]});
    for field in ["secret", "password", "verifier", "key", "blake3", "url", "unforeseen"] {
        document[field] = json!("hush");
        document["server"][field] = json!(["hush"]);
    }
    for &space in DocumentSpace::ALL {
        let change = || write(space, key(&[ANNA]), document.clone());
        let written = entries(&mut directory, change());
        assert_eq!(written.len(), usize::from(space.is_audited()), "{space:?}");
        for entry in written {
            let line = entry.line();
            assert!(line.contains(space.label()) && line.contains("flag: none → yes"), "{line}");
            assert_eq!(entry.details.objects[0].name, "anna@example.test");
            assert!(!line.contains("hush") && !line.contains("201"), "{line}");
        }
        assert!(entries(&mut directory, change()).is_empty(), "{space:?} did not change");
    }
}

#[test]
fn one_action_gives_one_entry_for_each_object() {
    let hash = |of, id| write(DocumentSpace::Credential, key(&[of, id]), json!({"sealed": "x"}));
    let limit = |of| write(DocumentSpace::MailLimits, key(&[of]), json!({"message_bytes": 5}));
    let note = |text: &str| Change::Audit(text.to_owned());
    let hide = |of| Change::SetPublished { account: id(of), published: false };
    for (changes, expected) in [
        (vec![hash(ANNA, 1)], vec![]),
        (vec![hash(ANNA, 5), note("signed out anna")], vec!["signed out anna"]),
        (vec![note("limited"), limit(ANNA)], vec!["limited (message bytes: none → 5)"]),
        (
            vec![put(user(30, "eve", &[])), hash(30, 1), hash(30, 2)],
            vec![
                "created user eve@example.test (state: none → enabled; address book: none → listed)",
            ],
        ),
        (
            vec![
                hide(ANNA),
                hide(BEN),
                limit(ANNA),
                note("limited"),
                note("told ben@example.test"),
            ],
            vec![
                "changed user anna@example.test; limited \
                 (address book: listed → hidden; mail limit, message bytes: none → 5)",
                "changed user ben@example.test; told ben@example.test (address book: listed → hidden)",
            ],
        ),
        (
            vec![limit(ANNA), limit(BEN), note("limited")],
            vec![
                "limited (mail limit, message bytes: none → 5; \
                 mail limit of ben@example.test, message bytes: none → 5)",
            ],
        ),
        (vec![note("one"), note("two")], vec!["one", "two"]),
    ] {
        assert_eq!(lines(&mut office(Rule::AuditDetails.level()), Change::All(changes)), expected);
    }
}

#[test]
fn entries_are_bounded_and_count_what_they_omit() {
    let mut directory = office(Rule::AuditDetails.level());
    let members = Vec::from_iter(100..10_100);
    let users = members.iter().map(|number| put(user(*number, &format!("u{number}"), &[])));
    directory.ok(Change::All(users.collect()));
    let added = entries(&mut directory, edit_members(STAFF, &members, &[])).remove(0);
    assert!(added.line().ends_with("u109@example.test and 9990 more)"), "{}", added.line());
    assert!(added.names("U100@example.test") && !added.names("100@example.test"));

    let texts = (0..500).map(|number| (format!("{number}\n"), json!("ä\n".repeat(100))));
    let options = json!({"filters": Value::from_iter(texts)});
    let change = write(DocumentSpace::SourceOptions, Uuid::nil().into(), options);
    let large = entries(&mut directory, change).remove(0);
    assert!(large.line().len() < 4_500 && !large.line().contains('\n'), "{}", large.line());
    assert_eq!(large.details.changes.len() + large.details.omitted as usize, 500);
}

#[test]
fn entry_of_a_setting_holds_the_change_that_reverts_it() {
    let mut directory = office(Rule::AuditDetails.level());
    for (value, previous) in
        [(Some("44"), Some(None)), (Some("44"), None), (None, Some(Some("44"))), (None, None)]
    {
        let revert = entries(&mut directory, set(value)).remove(0).details.revert;
        assert_eq!(revert.as_ref().map(|change| change.value.as_deref()), previous);
    }
}

#[test]
fn settings_that_can_hold_secrets_are_neither_shown_nor_reverted() {
    let mut directory = office(Rule::AuditDetails.level());
    for (name, value) in [
        ("filter.dnsbl", "hush.zen.list.test"),
        ("filter.uribl", "hush.dbl.list.test"),
        ("tls.acme.directory", "https://ca.test/?token=hush"),
        ("filter.scanners", "icap://user:hush@scanner.test/"),
    ] {
        for value in [Some(json!(value).to_string()), None] {
            let change = Change::Set(SettingChange { name: name.to_owned(), value });
            let entry = entries(&mut directory, change).remove(0);
            assert!(entry.line().ends_with("(value: changed)"), "{entry:?}");
            assert!(!format!("{entry:?}").contains("hush"), "{entry:?}");
        }
    }
}

/// Replicas of the previous release apply the same commands, and must write the same entries.
#[test]
fn entries_are_unchanged_below_the_level() {
    let mut directory = office(Rule::AuditDetails.level() - 1);
    let changes = vec![
        edit_members(ADMINS, &[ANNA], &[]),
        write(DocumentSpace::Credential, key(&[ANNA, 5]), json!({"epoch": 1})),
        Change::Audit("signed out anna@example.test".into()),
        set(Some("44")),
    ];
    let written = entries(&mut directory, Change::All(changes));
    assert!(written.iter().all(|entry| entry.details == AuditDetails::default()));
    assert_eq!(
        Vec::from_iter(written.iter().map(|entry| entry.text.as_str())),
        [
            "changed group admins@example.test: members (1 to 2)",
            "added a credential of anna@example.test",
            "signed out anna@example.test",
            "set ldap.time_limit_seconds to 44",
        ]
    );
    assert!(written[0].names("admins@example.test"));
}
