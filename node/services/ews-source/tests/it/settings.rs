//! Rules, out-of-office replies, delegates and the permissions of mail folders.

use posthouse_import::{
    ImportSource,
    settings::{MailboxSettings, ReplyText, SourceDelegate, SourceRule},
};

use crate::{
    folders::{lines, permissions},
    mock::{Exchange, assert_each_contains, folder},
};

async fn read(operation: &'static str, content: String) -> MailboxSettings {
    let server = Exchange::start().await;
    server.state().folders.push(folder("bills", "inbox", "Bills", "IPF.Note"));
    server.state().folder("inbox").permissions =
        permissions(&[("Default", "None"), ("ben@example.test", "Reviewer")]);
    server.state().by_id.insert("/o=Example/cn=ben", "ben@example.test".into());
    server.state().settings.insert(operation, content);
    server.open("calendar").await.0.settings().await.unwrap().unwrap()
}

fn describe(rule: &SourceRule) -> String {
    let group = |all: &Vec<posthouse_import::settings::RuleTest>| {
        Vec::from_iter(all.iter().map(|it| format!("{} {:?} {}", it.field, it.comparison, it.text)))
            .join(" or ")
    };
    let conditions = Vec::from_iter(rule.conditions.iter().map(group)).join(", ");
    format!("{conditions} => {:?}{}", rule.actions, if rule.stops { " stop" } else { "" })
        .replace('"', "")
}

#[tokio::test]
async fn a_rule_is_converted_exactly_or_named() {
    let address = |name: &str, who: &str| {
        format!(
            "<t:{name}><t:Address><t:EmailAddress>{who}</t:EmailAddress></t:Address></t:{name}>"
        )
    };
    let strings = "<t:ContainsSubjectStrings><t:String>bill</t:String><t:String>due</t:String></t:ContainsSubjectStrings>";
    let moved = |id| format!("<t:MoveToFolder><t:FolderId Id='{id}'/></t:MoveToFolder>");
    let delete = "<t:Delete>true</t:Delete>";
    let ben = "/o=Example/cn=ben";
    let cases: [(_, _, _, _, &[&str]); 9] = [
        (
            format!("{strings}{}", address("FromAddresses", ben)),
            "",
            moved("bills") + "<t:StopProcessingRules>true</t:StopProcessingRules>",
            Some("subject Contains bill or subject Contains due, from Is ben@example.test => [Move(bills)] stop"),
            &[],
        ),
        (
            "<t:Importance>High</t:Importance><t:SentToOrCcMe>true</t:SentToOrCcMe><t:IsNDR>false</t:IsNDR>".into(),
            strings,
            "<t:CopyToFolder><t:DistinguishedFolderId Id='deleteditems'/></t:CopyToFolder><t:MarkAsRead>true</t:MarkAsRead>".into(),
            Some("importance Contains high, to Is anna@example.test, subject Lacks bill, subject Lacks due => [Copy(deleteditems), MarkRead]"),
            &[],
        ),
        (String::new(), "", address("RedirectToRecipients", ben), Some(" => [Redirect(ben@example.test)]"), &[]),
        (
            String::new(),
            "",
            "<t:AssignCategories><t:String>A</t:String></t:AssignCategories>".to_owned() + &address("ForwardToRecipients", "x@example.org"),
            Some(" => [Redirect(x@example.org)]"),
            &["AssignCategories was left out", "now redirects"],
        ),
        ("<t:HasAttachments>true</t:HasAttachments>".into(), "", delete.into(), None, &["its condition HasAttachments"]),
        (address("FromAddresses", "/o=Example/cn=gone"), "", delete.into(), None, &["without an email address"]),
        (String::new(), "<t:WithinSizeRange><t:MinimumSize>9</t:MinimumSize></t:WithinSizeRange>", delete.into(), None, &["its exception WithinSizeRange"]),
        (String::new(), "", moved("elsewhere"), None, &["its target"]),
        (String::new(), "", "<t:MarkImportance>Low</t:MarkImportance>".into(), None, &["none of its actions"]),
    ];
    for (conditions, exceptions, actions, expected, remarks) in cases {
        let rules = format!(
            "<m:OutlookRuleBlobExists>true</m:OutlookRuleBlobExists><m:InboxRules><t:Rule><t:DisplayName>R</t:DisplayName><t:Priority>1\
             </t:Priority><t:IsEnabled>true</t:IsEnabled><t:Conditions>{conditions}</t:Conditions><t:Exceptions>{exceptions}</t:Exceptions>\
             <t:Actions>{actions}</t:Actions></t:Rule></m:InboxRules>"
        );
        let settings = read("GetInboxRules", rules).await;
        assert_eq!(settings.skipped_rules, usize::from(expected.is_none()));
        assert_eq!(settings.rules.unwrap().first().map(describe).as_deref(), expected);
        let (reported, other) = if expected.is_some() {
            (settings.notes, settings.problems)
        } else {
            (settings.problems, settings.notes)
        };
        assert_each_contains(&lines(&reported), remarks);
        assert!(other.is_empty() && reported.iter().all(|it| it.subject == "the rule \"R\""));
    }
}

#[tokio::test]
async fn rules_keep_their_order_and_state() {
    let rule = |name, priority, state| {
        format!(
            "<t:Rule><t:DisplayName>{name}</t:DisplayName><t:Priority>{priority}</t:Priority>{state}<t:Actions><t:Delete>true</t:Delete></t:Actions></t:Rule>"
        )
    };
    let all = [
        rule("last", 10, "<t:IsEnabled>false</t:IsEnabled>"),
        rule("sound", 3, "<t:IsNotSupported>true</t:IsNotSupported>"),
        rule("first", 2, "<t:IsEnabled>true</t:IsEnabled>"),
    ];
    let settings =
        read("GetInboxRules", format!("<m:InboxRules>{}</m:InboxRules>", all.concat())).await;
    let rules = settings.rules.unwrap();
    assert_eq!(
        Vec::from_iter(rules.iter().map(|it| (&*it.name, it.is_enabled))),
        [("first", true), ("last", false)]
    );
    assert_each_contains(
        &lines(&settings.problems),
        &["\"sound\": the server does not disclose it"],
    );
}

#[tokio::test]
async fn a_reply_never_reaches_more_senders_than_before() {
    for (state, audience, allowed, has_external, notes) in [
        ("Scheduled", "All", "All", true, &[][..]),
        ("Enabled", "None", "All", false, &[]),
        ("Enabled", "All", "None", false, &[]),
        ("Disabled", "Known", "All", false, &["cannot be limited to contacts"]),
    ] {
        let content = format!(
            "<t:OofSettings><t:OofState>{state}</t:OofState><t:ExternalAudience>{audience}</t:ExternalAudience><t:Duration>\
             <t:StartTime>1970-01-02T00:00:00</t:StartTime><t:EndTime>1970-01-03T00:00:00Z</t:EndTime></t:Duration><t:InternalReply>\
             <t:Message>\u{feff}&lt;p&gt;Ask Ben&lt;/p&gt;</t:Message></t:InternalReply><t:ExternalReply><t:Message>1 &lt; 2</t:Message>\
             </t:ExternalReply></t:OofSettings><m:AllowExternalOof>{allowed}</m:AllowExternalOof>"
        );
        let settings = read("GetUserOofSettingsRequest", content).await;
        let reply = settings.out_of_office.unwrap();
        assert_eq!(reply.is_enabled, state != "Disabled");
        assert_eq!(
            reply.period,
            if state == "Scheduled" { (Some(86_400), Some(172_800)) } else { (None, None) }
        );
        assert_eq!(
            reply.internal,
            ReplyText { plain: "Ask Ben".into(), html: Some("<p>Ask Ben</p>".into()) }
        );
        assert_eq!(
            reply.external,
            has_external.then(|| ReplyText { plain: "1 < 2".into(), html: None })
        );
        assert_each_contains(&lines(&settings.notes), notes);
    }
}

#[tokio::test]
async fn delegates_and_the_permissions_of_mail_folders_are_read() {
    let content = "<m:ResponseMessages><m:DelegateUserResponseMessageType ResponseClass='Success'><m:ResponseCode>NoError\
        </m:ResponseCode><m:DelegateUser><t:UserId><t:PrimarySmtpAddress>ben@example.test</t:PrimarySmtpAddress></t:UserId>\
        <t:ReceiveCopiesOfMeetingMessages>true</t:ReceiveCopiesOfMeetingMessages><t:ViewPrivateItems>true</t:ViewPrivateItems>\
        </m:DelegateUser></m:DelegateUserResponseMessageType><m:DelegateUserResponseMessageType ResponseClass='Error'>\
        <m:ResponseCode>ErrorDelegateNoUser</m:ResponseCode></m:DelegateUserResponseMessageType></m:ResponseMessages>\
        <m:DeliverMeetingRequests>DelegatesOnly</m:DeliverMeetingRequests>";
    let settings = read("GetDelegate", content.into()).await;
    assert_eq!(
        settings.delegates.unwrap(),
        [SourceDelegate { name: "ben@example.test".into(), sees_private: true }]
    );
    assert_each_contains(
        &lines(&[settings.notes, settings.problems].concat()),
        &["a group or a deleted account", "now also go to the owner"],
    );
    let shared = settings
        .mail_permissions
        .iter()
        .flat_map(|(key, acl)| acl.iter().map(move |it| format!("{key} {}", it.identifier)));
    assert_eq!(Vec::from_iter(shared), ["inbox user=ben@example.test"]);
}

#[tokio::test]
async fn only_an_existing_archive_mailbox_is_reported() {
    let server = Exchange::start().await;
    for expected in [&[][..], &["the archive mailbox"]] {
        let settings = server.open("calendar").await.0.settings().await.unwrap().unwrap();
        assert_each_contains(&lines(&settings.notes), expected);
        server.state().folders.push(folder("archivemsgfolderroot", "archiveroot", "Archive", ""));
    }
}
