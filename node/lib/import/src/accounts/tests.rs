use super::*;

/// Parses the text, and formats users as `name (full name) addresses` followed by lists as
/// `name = members`.
fn summarize(text: &str) -> Vec<String> {
    let accounts = parse(text).unwrap().unwrap_or_else(|reason| panic!("{reason}"));
    let users = accounts.users.iter().map(|user| {
        let off = if user.is_disabled { " off" } else { "" };
        let password =
            user.password.as_ref().map(|typed| format!(" with {typed}")).unwrap_or_default();
        format!("{} ({}) {:?}{off}{password}", user.name, user.display_name, user.addresses)
    });
    let lists = accounts.lists.iter().map(|list| {
        format!(
            "{} {} {:?} = {}",
            if list.is_group { "group" } else { "alias" },
            list.name,
            list.addresses,
            list.members.join(" ")
        )
    });
    users.chain(lists).collect()
}

#[test]
fn parses_kerio_users_groups_and_aliases() {
    let list = |name: &str, items: &[&str]| {
        let variable = |pair: &str| {
            pair.split_once('=')
                .map(|(name, value)| format!("<variable name=\"{name}\">{value}</variable>\n"))
        };
        let item = |item: &&str| {
            format!(
                "<listitem>{}</listitem>",
                item.split('|').filter_map(variable).collect::<String>()
            )
        };
        format!("<list name=\"{name}\">{}</list>", items.iter().map(item).collect::<String>())
    };
    let users = list(
        "User",
        &[
            "Name=Anna|Domain=x.test|Fullname=Anna &amp; Co|Password=D3S:00ff|MailAddress=anna|MailAddress=a.berg|Groups=Sales",
            "Name=ben|Domain=x.test|Account_enabled=0|Groups=7f-01",
        ],
    );
    let groups = list("Group", &["Name=Sales|Domain=x.test|Guid=7f-01|MailAddress=sell"]);
    let aliases = list(
        "Alias",
        &["Lhs=info|Rhs=anna|Domain=x.test", "Lhs=info|Rhs=carl@y.test|Domain=x.test"],
    );
    assert_eq!(
        summarize(&format!("\u{feff}<config>{users}{groups}{aliases}</config>")),
        [
            r#"anna@x.test (Anna & Co) ["a.berg@x.test"]"#,
            "ben@x.test () [] off",
            r#"group sales@x.test ["sell@x.test"] = anna@x.test ben@x.test"#,
            "alias info@x.test [] = anna@x.test carl@y.test",
        ]
    );
    for (text, reason) in
        [("<config><list>", "is incomplete"), ("<html/>", "not a Kerio Connect users.cfg")]
    {
        assert!(parse(text).unwrap().err().unwrap().contains(reason));
    }
}

#[test]
fn parses_zimbra_output_and_skips_system_accounts() {
    let text = "# name anna@x.test\r\ndisplayName: Anna Berg\r\nzimbraMailAlias: ab@x.test\r\nzimbraAccountStatus: active\r\n\r\n\
        # name spam.x1@x.test\nzimbraIsSystemResource: TRUE\n\n# name ben@x.test\nzimbraAccountStatus: closed\n\n\
        # distributionList all@x.test memberCount=2\nzimbraMailAlias: all@x.test\nzimbraMailForwardingAddress: anna@x.test\n\n\
        members\nanna@x.test\nben@x.test\n";
    assert_eq!(
        summarize(text),
        [
            r#"anna@x.test (Anna Berg) ["ab@x.test"]"#,
            "ben@x.test () [] off",
            r#"group all@x.test ["all@x.test"] = anna@x.test ben@x.test"#,
        ]
    );
}

#[test]
fn parses_dovecot_and_postfix_files() {
    let passwd = "# users\nAnna@x.test:{PLAIN}open sesame:1000:1000:Anna Berg,,:/home/anna::\nben:{SHA512-CRYPT}$6$a$b\n\
        root:x:0:0:root:/root:/bin/sh\ncarl:$2y$05$a::::::nologin=y\n";
    assert_eq!(
        summarize(passwd),
        ["anna@x.test (Anna Berg) [] with open sesame", "ben () []", "carl () [] off"]
    );
    let aliases =
        "info: anna, mail,\n\tben@y.test # all\nlog: \"|/bin/log -v\"\nlist: :include:/etc/list\n";
    assert_eq!(
        summarize(aliases),
        [
            "alias info [] = anna ben@y.test mail",
            "alias log [] = |/bin/log -v",
            "alias list [] = :include:/etc/list"
        ]
    );
    let map = "x.test anything\nanna@x.test anna@x.test\n@x.test\tanna@x.test\nInfo@x.test anna ben@y.test\n";
    assert_eq!(
        summarize(map),
        ["alias *@x.test [] = anna@x.test", "alias info@x.test [] = anna ben@y.test"]
    );
}

#[test]
fn csv_tables_are_not_recognised() {
    for text in [
        "",
        "Name;FullName\nanna;Anna Berg\n",
        "Name\tMail\nanna@x.test\tAnna\n",
        "Name\nanna\n",
        "Staff: 2026\nName;Mail\nanna;SMTP:anna@x.test\n",
        "#TYPE Mailbox\n\"Name\",\"EmailAddresses\"\n\"anna\",\"SMTP:anna@x.test\"\n",
    ] {
        assert!(parse(text).is_none(), "{text}");
    }
}

#[test]
fn kerio_quotas_forwarding_and_states_are_read_or_reported() {
    for (variables, expected, warning) in [
        ("Qstorage=2048|Qmessage=500", "false Some(2097152) Some(500) [] false", ""),
        ("Qstorage=0|ForwardMode=0|ForwardAddress=old@y.test", "false None None [] false", ""),
        ("ForwardMode=1|ForwardAddress=Ben", r#"false None None ["ben@x.test"] true"#, ""),
        (
            "ForwardMode=2|ForwardAddress=a@y.test|ForwardAddress=b@y.test",
            r#"false None None ["a@y.test", "b@y.test"] false"#,
            "",
        ),
        ("ForwardMode=2", "false None None [] false", "ForwardAddress"),
        ("ForwardMode=7|ForwardAddress=a@y.test", "false None None [] false", "ForwardMode"),
        ("Qstorage=big", "false None None [] false", "Qstorage"),
        ("Account_enabled=off", "true None None [] false", "Account_enabled"),
    ] {
        let pairs = ["Name=anna", "Domain=x.test"].into_iter().chain(variables.split('|'));
        let item: String = pairs
            .filter_map(|pair| pair.split_once('='))
            .map(|(name, value)| format!("<variable name='{name}'>{value}</variable>"))
            .collect();
        let text = format!("<config><list name='User'><listitem>{item}</listitem></list></config>");
        let user = parse(&text).unwrap().unwrap().users.remove(0);
        let Forwarding { targets, skips_mailbox } = &user.forwarding;
        let quotas = format!("{:?} {:?}", user.quota_bytes, user.quota_items);
        assert_eq!(format!("{} {quotas} {targets:?} {skips_mailbox}", user.is_disabled), expected);
        assert_eq!(user.warnings.concat().split(':').next(), Some(warning), "{variables}");
    }
}
