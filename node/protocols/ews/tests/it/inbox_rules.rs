//! Tests inbox rules against the stored mail rules.

use posthouse_directory::Actor;
use posthouse_filter::rules::{
    Action, Condition,
    MatchType::{self, Contains, Is, Lacks, Matches, Over},
    OutOfOffice, StoredScript, UserRule, UserRules, WEB_UI_SCRIPT, user_scripts,
};
use posthouse_net::xml::Element;

use crate::support::{Descendants, TestServer, TestUser, envelope, parse_response};

const GET: &str = "<GetInboxRules/>";
const READ: &str = "<t:Actions><t:MarkAsRead>true</t:MarkAsRead></t:Actions>";

fn strings(predicate: &str, values: &[&str]) -> String {
    let values = String::from_iter(values.iter().map(|one| format!("<t:String>{one}</t:String>")));
    format!("<t:{predicate}>{values}</t:{predicate}>")
}

fn address(list: &str, address: &str) -> String {
    format!(
        "<t:{list}><t:Address><t:EmailAddress>{address}</t:EmailAddress></t:Address></t:{list}>"
    )
}

fn part(name: &str, content: &str) -> String {
    format!("<t:{name}>{content}</t:{name}>")
}

/// Returns an operation that creates a rule, or that replaces the one with this id.
fn put(id: &str, name: &str, priority: usize, definition: &str) -> String {
    let rule = format!(
        "<t:Rule>{id}<t:DisplayName>{name}</t:DisplayName><t:Priority>{priority}</t:Priority>\
         <t:IsEnabled>true</t:IsEnabled>{definition}</t:Rule>"
    );
    part(if id.is_empty() { "CreateRuleOperation" } else { "SetRuleOperation" }, &rule)
}

fn update(operations: &str) -> String {
    format!(
        "<UpdateInboxRules><RemoveOutlookRuleBlob>true</RemoveOutlookRuleBlob>\
         <Operations>{operations}</Operations></UpdateInboxRules>"
    )
}

fn condition(field: &str, how: MatchType, text: &str) -> Condition {
    Condition { field: field.into(), how, text: text.into() }
}

fn rule(name: &str, conditions: Vec<Condition>, actions: Vec<Action>) -> UserRule {
    UserRule { name: name.into(), conditions, actions, ..UserRule::default() }
}

async fn ids(user: &TestUser) -> Vec<String> {
    user.ok(GET).await.all("RuleId").into_iter().map(Element::to_xml).collect()
}

async fn scripts(user: &TestUser) -> Vec<StoredScript> {
    user_scripts(user.session.documents(user.id)).await.unwrap()
}

/// Returns the stored rules without their ids.
async fn stored(user: &TestUser) -> UserRules {
    let mut all = UserRules::from_script(&scripts(user).await[0].text).unwrap();
    all.rules.iter_mut().for_each(|rule| rule.id = None);
    all
}

async fn store(user: &TestUser, name: &str, text: String, active: bool) {
    let change = StoredScript { name: name.into(), text, active }.put(user.id.0);
    user.session.documents(user.id).change(Actor::Account(user.id), change).await.unwrap();
}

/// Returns the names and texts of an element's descendants.
fn outline(element: &Element) -> String {
    let children = String::from_iter(element.children().map(outline));
    format!("{}({}{children})", element.name.parts().1, element.text())
}

#[tokio::test]
async fn rule_is_stored_for_delivery_and_returned_as_it_was_written() {
    let TestServer { anna, .. } = &TestServer::new().await;
    let subject = strings("ContainsSubjectStrings", &["a \"b\" &lt;c"]);
    let sender = address("FromAddresses", "cleo@remote.test");
    let size = part("WithinSizeRange", &part("MinimumSize", "500"));
    for (definition, any, conditions) in [
        (String::new(), false, vec![]),
        (
            part("Conditions", &format!("{subject}{sender}{size}"))
                + &part("Exceptions", &strings("ContainsBodyStrings", &["x", "y"])),
            false,
            vec![
                condition("subject", Contains, "a \"b\" <c"),
                condition("from", Is, "cleo@remote.test"),
                condition("size", Over, "500"),
                condition("body", Lacks, "x"),
                condition("body", Lacks, "y"),
            ],
        ),
        (
            part("Conditions", &strings("ContainsSenderStrings", &["x", "y"])),
            true,
            vec![condition("from", Contains, "x"), condition("from", Contains, "y")],
        ),
        (
            part("Conditions", &strings("ContainsSubjectOrBodyStrings", &["x"])),
            true,
            vec![condition("subject", Contains, "x"), condition("body", Contains, "x")],
        ),
    ] {
        let definition = definition + READ;
        anna.ok(&update(&put("", "Mine", 1, &definition))).await;
        let expected =
            UserRule { any, go_on: true, ..rule("Mine", conditions, vec![Action::Read]) };
        assert_eq!(stored(anna).await.rules, [expected]);
        assert!(scripts(anna).await[0].active);
        let listed = anna.ok(GET).await;
        let written =
            Element::parse(format!("<a xmlns:t='t'>{definition}</a>").as_bytes()).unwrap();
        let returned = listed.find("Rule").children().skip(5).map(outline);
        assert_eq!(Vec::from_iter(returned), Vec::from_iter(written.children().map(outline)));
        anna.ok(&update(&part("DeleteRuleOperation", &listed.id("RuleId")))).await;
    }
    assert!(ids(anna).await.is_empty());
}

#[tokio::test]
async fn actions_name_the_folders_and_recipients() {
    let TestServer { anna, .. } = &TestServer::new().await;
    let actions = [
        part("CopyToFolder", "<t:DistinguishedFolderId Id='archive'/>"),
        part("Delete", "false"),
        part("MoveToFolder", "<t:DistinguishedFolderId Id='junkemail'/>"),
        address("RedirectToRecipients", "ben@example.test"),
        part("StopProcessingRules", "true"),
    ];
    anna.ok(&update(&put("", "All", 1, &part("Actions", &actions.concat())))).await;
    let actions = vec![
        Action::Copy("Archive".into()),
        Action::Move("Junk".into()),
        Action::Forward("ben@example.test".into()),
    ];
    let expected = [rule("All", vec![], actions)];
    assert_eq!(stored(anna).await.rules, expected);
    let returned = anna.ok(GET).await.id("Rule");
    anna.ok(&update(&part("SetRuleOperation", &returned))).await;
    assert_eq!(stored(anna).await.rules, expected);
}

#[tokio::test]
async fn request_with_a_rule_that_cannot_be_expressed_changes_nothing() {
    let TestServer { anna, ben, .. } = &TestServer::new().await;
    let get = "<GetFolder><FolderIds><t:DistinguishedFolderId Id='inbox'/></FolderIds></GetFolder>";
    let foreign = ben.ok(get).await.id("FolderId");
    let when = |name, predicates: &str| part(name, predicates) + READ;
    let action = |action: String| part("Actions", &action);
    let two = strings("ContainsBodyStrings", &["a", "b"]);
    let sender = address("FromAddresses", "cleo@remote.test");
    let small = part("WithinSizeRange", &part("MaximumSize", "5"));
    let empty = strings("ContainsBodyStrings", &[]);
    for (definition, field, code) in [
        (when("Conditions", &part("IsSigned", "true")), "Condition:IsSigned", "UnsupportedRule"),
        (when("Conditions", &(two + &sender)), "Conditions", "UnsupportedRule"),
        (when("Conditions", &small), "Condition:WithinSizeRange", "UnsupportedRule"),
        (when("Conditions", &empty), "Condition:ContainsBodyStrings", "InvalidValue"),
        (when("Exceptions", &sender), "Exception:FromAddresses", "UnsupportedRule"),
        (action(part("PermanentDelete", "true")), "Action:PermanentDelete", "UnsupportedRule"),
        (
            action(address("ForwardToRecipients", "a@b.test")),
            "Action:ForwardToRecipients",
            "UnsupportedRule",
        ),
        (
            action(address("ForwardAsAttachmentToRecipients", "a@b.test")),
            "Action:ForwardAsAttachmentToRecipients",
            "UnsupportedRule",
        ),
        (
            action(strings("AssignCategories", &["Red"])),
            "Action:AssignCategories",
            "UnsupportedRule",
        ),
        (action(address("RedirectToRecipients", "\"; discard")), "Actions", "InvalidValue"),
        (action(part("MoveToFolder", &foreign)), "Action:MoveToFolder", "FolderDoesNotExist"),
        (action(part("StopProcessingRules", "true")), "Actions", "MissingAction"),
    ] {
        let operations = put("", "Good", 1, READ) + &put("", "Bad", 2, &definition);
        let response = anna.call(&update(&operations)).await;
        assert_eq!(response.codes(), ["ErrorInboxRulesValidationError"], "{definition}");
        let error = ["OperationIndex", "FieldURI", "ErrorCode"].map(|name| response.get(name));
        assert_eq!(error, ["1", field, code]);
    }
    assert!(scripts(anna).await.is_empty());
}

#[tokio::test]
async fn rules_that_ews_cannot_show_and_the_automatic_reply_are_kept() {
    let TestServer { anna, .. } = &TestServer::new().await;
    let subject = |text| condition("subject", Contains, text);
    let read = || vec![Action::Read];
    let mut rules = vec![
        rule("Flag", vec![], vec![Action::Flag]),
        rule("Pattern", vec![condition("subject", Matches, "a*")], read()),
        rule("Header", vec![condition("list-id", Contains, "a")], read()),
        rule("Both", vec![subject("a"), subject("b")], read()),
        UserRule {
            any: true,
            ..rule("Either", vec![subject("a"), condition("from", Is, "b")], read())
        },
        rule("New folder", vec![], vec![Action::Move("Later".into())]),
        rule("Copies", vec![], vec![Action::Copy("Sent".into()), Action::Copy("Junk".into())]),
        UserRule { even_junk: true, ..rule("Shown", vec![], vec![Action::Delete]) },
    ];
    let away = OutOfOffice { enabled: true, text: "Away".into(), ..OutOfOffice::default() };
    let script = UserRules { rules: rules.clone(), away: away.clone() }.to_script().unwrap();
    store(anna, WEB_UI_SCRIPT, script, true).await;
    let unsupported = anna.ok(GET).await.texts("IsNotSupported");
    assert_eq!(unsupported, [&["true"; 7][..], &["false"]].concat());
    let ids = ids(anna).await;
    for id in &ids[..7] {
        for operation in [part("DeleteRuleOperation", id), put(id, "Other", 1, READ)] {
            assert_eq!(anna.call(&update(&operation)).await.get("ErrorCode"), "UnsupportedRule");
        }
    }
    anna.ok(&update(&(put(&ids[0], "Last", 8, "") + &put(&ids[7], "Shown", 1, READ)))).await;
    rules.swap(0, 7);
    rules[7].name = "Last".into();
    rules[0].actions = read();
    rules[0].go_on = true;
    assert_eq!(stored(anna).await, UserRules { rules, away });
}

#[tokio::test]
async fn outdated_id_never_names_another_rule_of_the_same_name() {
    let TestServer { anna, .. } = &TestServer::new().await;
    let delete = part("Actions", &part("Delete", "true"));
    anna.ok(&update(&(put("", "Same", 1, READ) + &put("", "Same", 2, &delete)))).await;
    let request = update(&part("DeleteRuleOperation", &ids(anna).await[0]));
    anna.ok(&request).await;
    assert_eq!(anna.call(&request).await.get("ErrorCode"), "RuleNotFound");
    assert_eq!(stored(anna).await.rules[0].actions, [Action::Delete]);
}

#[tokio::test]
async fn handwritten_and_inactive_scripts_keep_their_effect() {
    let TestServer { anna, ben, .. } = &TestServer::new().await;
    let create = update(&put("", "New", 9, READ));
    store(anna, "own", "keep;".into(), true).await;
    let listed = anna.ok(GET).await;
    assert_eq!(
        [listed.get("DisplayName"), listed.get("IsNotSupported")],
        ["Sieve script own", "true"]
    );
    assert!(anna.call(&create).await.get("MessageText").contains("\"own\" was edited manually"));
    assert_eq!(scripts(anna).await.len(), 1);

    let rules = vec![rule("Old", vec![], vec![Action::Delete])];
    let script = UserRules { rules, ..UserRules::default() }.to_script().unwrap();
    store(ben, WEB_UI_SCRIPT, script, false).await;
    ben.ok(&create).await;
    assert_eq!(ben.ok(GET).await.texts("IsEnabled"), ["false", "true"]);
}

#[tokio::test]
async fn elements_that_the_managed_api_finds_by_name_have_no_prefix() {
    let TestServer { anna, .. } = &TestServer::new().await;
    let action = "<t:Actions><t:MoveToFolder><t:DistinguishedFolderId Id='drafts'/>\
                  </t:MoveToFolder></t:Actions>";
    anna.ok(&update(&put("", "File", 1, action))).await;
    for (request, name, namespace) in [
        (GET, "InboxRules", "/messages"),
        (GET, "MoveToFolder", "/types"),
        (GET, "FolderId", "/types"),
        ("<GetPasswordExpirationDate/>", "PasswordExpirationDate", "/messages"),
        ("<GetAppMarketplaceUrl/>", "AppMarketplaceUrl", "/messages"),
    ] {
        let response = anna.send("POST", "/EWS/Exchange.asmx", envelope("", request)).await;
        let bytes = axum::body::to_bytes(response.into_body(), usize::MAX).await.unwrap();
        assert!(String::from_utf8_lossy(&bytes).contains(&format!("<{name}")), "{name}");
        assert!(parse_response(&bytes).find(name).name.parts().0.ends_with(namespace), "{name}");
    }
}

#[tokio::test]
async fn ids_survive_a_rename_and_new_rules_of_the_same_name() {
    let TestServer { anna, .. } = &TestServer::new().await;
    let offers = rule("Offers", vec![], vec![Action::Read]);
    let mut all = UserRules { rules: vec![offers.clone()], ..UserRules::default() };
    store(anna, WEB_UI_SCRIPT, all.to_script().unwrap(), true).await;
    anna.ok(&update(&put("", "Offers", 2, READ))).await;
    let before = ids(anna).await;
    anna.ok(&update(&(put(&before[0], "Quotes", 1, READ) + &put(&before[1], "Bids", 2, READ))))
        .await;
    assert_eq!(ids(anna).await, before);

    // The API renames a rule, copies it with its id, and reuses the first name.
    all = UserRules::from_script(&scripts(anna).await[0].text).unwrap();
    all.rules[1].name = "Tenders".into();
    let copy = all.rules[1].clone();
    all.rules.extend([copy, offers]);
    store(anna, WEB_UI_SCRIPT, all.to_script().unwrap(), true).await;
    let after = ids(anna).await;
    assert_eq!(after[..2], before[..]);
    assert_eq!(std::collections::BTreeSet::from_iter(&after).len(), 4);
    anna.ok(&update(&part("DeleteRuleOperation", &before[0]))).await;
    assert_eq!(ids(anna).await, after[1..]);
}
