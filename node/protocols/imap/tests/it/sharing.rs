//! Tests folders shared by other users, shared mailboxes and public folders.

use posthouse_directory::{
    Account, AccountId, AccountKind, AccountState, Change, Delegate, Share, ShareAccess, User,
    new_id,
};
use posthouse_store::{MailboxId, Quota, Request};

use crate::support::{TestClient, TestServer};

const OFFER: &[u8] = b"Subject: =?utf-8?q?Angebot_f=C3=BCr_Sie?=\r\n\r\nsecret text\r\n";

/// Creates an account that cannot log in, together with its mailbox.
async fn create_disabled_account(
    server: &TestServer,
    name: &str,
    state: AccountState,
) -> AccountId {
    let ada = server.directory.account(AccountId(server.ada.0)).unwrap();
    let (id, kind) = (AccountId(new_id()), AccountKind::User(User::default()));
    let name = name.to_owned();
    let account = Account { id, name, state, kind, ..Account::clone(&ada) };
    server.change(Change::PutAccount(Box::new(account))).await;
    let request = Request::BeginMailbox { mailbox: MailboxId(id.0), quota: Quota::default() };
    server.stores.request(request).await.unwrap();
    id
}

/// Asserts that each response contains the given text, or that it does not if the text has a `!`
/// prefix.
async fn run_script(client: &mut TestClient, steps: &[(&str, &str)]) {
    for (command, text) in steps {
        let response = client.command(command).await;
        match text.strip_prefix('!') {
            Some(text) => {
                assert!(response.is_ok() && !response.contains(text), "{command}: {response}")
            }
            None => assert!(response.contains(text), "{command}: {text} is not in {response}"),
        }
    }
}

/// Starts a server on which Ada has one message in `Team`, and logs in Ada and Bob.
async fn setup_team_folder() -> (TestServer, TestClient, TestClient) {
    let server = TestServer::start().await;
    let (mut ada, bob) = (server.login("ada").await, server.login("bob").await);
    assert!(ada.command("CREATE Team").await.is_ok() && ada.append("Team", OFFER).await.is_ok());
    (server, ada, bob)
}

#[tokio::test]
async fn commands_require_rights_and_unshared_folders_are_hidden() {
    let (_server, mut ada, mut bob) = setup_team_folder().await;
    run_script(&mut ada, &[("SETACL Drafts bob lr", " OK")]).await;
    bob.append("INBOX", OFFER).await;
    let commands = [
        ("STATUS Shared/ada/{} (MESSAGES)", 1),
        ("EXAMINE Shared/ada/{}", 1),
        ("MYRIGHTS Shared/ada/{}", 1),
        ("GETQUOTAROOT Shared/ada/{}", 1),
        ("SUBSCRIBE Shared/ada/{}", 1),
        ("APPEND Shared/ada/{} {1+}\r\nx", 2),
        ("UID COPY 1 Shared/ada/{}", 2),
        ("GETACL Shared/ada/{}", 3),
        ("LISTRIGHTS Shared/ada/{} anyone", 3),
        ("DELETEACL Shared/ada/{} anyone", 3),
        ("CREATE Shared/ada/{}/New", 3),
        ("RENAME Shared/ada/{}/New Shared/ada/{}/Old", 3),
        ("DELETE Shared/ada/{}/Old", 3),
    ];
    for (level, rights) in ["\"\"", "lr", "lrswite", "lrswitekxa"].into_iter().enumerate() {
        run_script(&mut ada, &[(&format!("SETACL Team bob@example.test {rights}"), " OK")]).await;
        for (command, required_level) in commands {
            bob.command("SELECT INBOX").await;
            let response = bob.command(&command.replace("{}", "Team")).await;
            assert_eq!(response.is_ok(), level >= required_level, "{rights} {command}: {response}");
            if level == 0 {
                let missing = bob.command(&command.replace("{}", "Nothing")).await;
                let without_tag = |response: &str| response.split_once(' ').unwrap().1.to_owned();
                assert_eq!(
                    without_tag(response.last_line()),
                    without_tag(missing.last_line()),
                    "{command}"
                );
            }
        }
    }
    run_script(
        &mut ada,
        &[("CREATE Team/Below/Own", " OK"), ("DELETEACL Team/Below/Own bob", " OK")],
    )
    .await;
    run_script(
        &mut bob,
        &[
            ("RENAME Shared/ada/Team/Below Shared/ada/Team/Away", "[NOPERM]"),
            ("CREATE Shared/ada/Mine", "[NOPERM]"),
            ("RENAME Shared/ada/Team/Below/x Mine", "[NONEXISTENT]"),
            ("CREATE Shared/ada/Team/x", " OK"),
            ("RENAME Shared/ada/Team/x Mine", "[CANNOT]"),
            ("SETACL Shared/ada/Team ada lr", "the owner's rights cannot be changed"),
            ("SETACL Shared/ada/Team nobody lr", "has no entry named nobody"),
            ("SETACL Shared/ada/Team -anyone lr", "negative rights are not supported"),
            ("SETACL Shared/ada/Team anyone w", "rights are granted in levels"),
            ("SETACL Shared/ada/Team anyone z", " BAD"),
            ("SETACL Shared/ada/Team @example.test lrs", "\"lr\""),
            ("GETACL Shared/ada/Team", r#""@example.test" "lr""#),
            (
                "GETACL Shared/ada/Team",
                r#"ACL "Shared/ada/Team" "ada@example.test" "lrswitedkxca""#,
            ),
            ("LIST \"\" *", "!ada/INBOX"),
        ],
    )
    .await;
}

#[tokio::test]
async fn reader_gets_updates_cannot_write_and_gets_bye_on_revocation() {
    let (server, mut ada, mut bob) = setup_team_folder().await;
    run_script(&mut bob, &[("CAPABILITY", " ACL RIGHTS=texk"), ("LIST \"\" *", "!Shared")]).await;
    run_script(&mut ada, &[("SETACL Team bob lr", " OK"), ("SETACL Sent bob lr", " OK")]).await;
    run_script(
        &mut bob,
        &[
            ("NAMESPACE", r#"(("" "/")) (("Shared/" "/")) (("Public/" "/"))"#),
            ("LIST \"\" %", r#"(\Noselect \HasChildren) "/" "Shared""#),
            ("LIST \"\" Shared/*", r#"(\HasNoChildren) "/" "Shared/ada/Sent""#),
            ("LSUB \"\" *", "Shared/ada/Team"),
            ("UNSUBSCRIBE Shared/ada/Team", " OK"),
            ("LSUB \"\" *", "!Shared/ada/Team"),
            ("SELECT Shared/ada/Team", "[READ-ONLY]"),
            ("FETCH 1 BODY[]", "secret text"),
            ("FETCH 1 FLAGS", "!\\Seen"),
            ("STORE 1 +FLAGS (\\Deleted)", " NO"),
            ("MOVE 1 INBOX", " NO"),
            ("SEARCH BODY secret", "* SEARCH 1"),
            ("COPY 1 INBOX", "COPYUID"),
            ("STATUS INBOX (MESSAGES)", "MESSAGES 1"),
        ],
    )
    .await;
    bob.send(b"i IDLE\r\n").await;
    assert_eq!(bob.read_line().await.unwrap(), "+ idling");
    ada.append("Team", OFFER).await;
    assert_eq!(bob.read_line().await.unwrap(), "* 2 EXISTS");
    run_script(&mut ada, &[("DELETEACL Team bob", " OK")]).await;
    ada.append("Team", OFFER).await;
    assert_eq!(
        bob.read_to_end().await,
        "* BYE the selected mailbox is no longer shared with you\n"
    );

    run_script(&mut ada, &[("SETACL Team bob lrswite", " OK"), ("CREATE Team/A/B", " OK")]).await;
    let mut bob = server.login("bob").await;
    run_script(
        &mut bob,
        &[
            ("MYRIGHTS Shared/ada/Team/A", "lrswited"),
            ("MYRIGHTS Shared/ada/Team/A/B", "lrswited"),
            ("SELECT Shared/ada/Team", "[READ-WRITE]"),
        ],
    )
    .await;
    run_script(&mut ada, &[("SETACL Team bob -w", " OK"), ("DELETE Team/A/B", " OK")]).await;
    run_script(&mut bob, &[("STORE 1 +FLAGS (\\Deleted)", "[READ-ONLY]")]).await;
    assert_eq!(server.directory.all_folder_shares(AccountId(server.ada.0)).len(), 3);
}

#[tokio::test]
async fn inherited_rights_end_with_a_move_or_with_those_of_the_parent() {
    for ending in ["DELETEACL Team bob", "RENAME Team/Merger Merger"] {
        let (_server, mut ada, mut bob) = setup_team_folder().await;
        run_script(
            &mut ada,
            &[
                ("SETACL Team bob lr", " OK"),
                ("CREATE Team/Merger", " OK"),
                ("CREATE Team/Chosen", " OK"),
                ("SETACL Team/Chosen bob lr", " OK"),
                ("GETACL Team/Merger", r#""bob@example.test" "lr""#),
            ],
        )
        .await;
        run_script(&mut bob, &[("SELECT Shared/ada/Team/Merger", "[READ-ONLY]")]).await;
        run_script(&mut ada, &[(ending, " OK")]).await;
        bob.send(b"n SEARCH ALL\r\n").await;
        assert!(bob.read_to_end().await.contains("no longer shared with you"), "{ending}");
        run_script(&mut ada, &[("GETACL Team/Chosen", "bob@example.test")]).await;
    }
}

#[tokio::test]
async fn cross_mailbox_move_is_complete_and_failed_copy_rolls_back() {
    let (server, mut ada, mut bob) = setup_team_folder().await;
    server.fill(server.ada, "Team", 1_200).await;
    run_script(&mut ada, &[("SETACL Team bob lrswite", " OK")]).await;
    let limit =
        |items| Request::BeginMailbox { mailbox: server.bob, quota: Quota { bytes: None, items } };
    server.stores.request(limit(Some(1_100))).await.unwrap();
    run_script(
        &mut bob,
        &[
            ("SELECT Shared/ada/Team", "1201 EXISTS"),
            ("STORE 1 +FLAGS (\\Flagged mine)", " OK"),
            ("COPY 1:* Nowhere", "[TRYCREATE]"),
            ("COPY 1:* Archive", "[OVERQUOTA]"),
            ("STATUS Archive (MESSAGES)", "MESSAGES 0"),
        ],
    )
    .await;
    server.stores.request(limit(None)).await.unwrap();
    run_script(
        &mut bob,
        &[
            ("MOVE 1:* INBOX", "1:1201 1:1201] moved"),
            ("STATUS Shared/ada/Team (MESSAGES)", "MESSAGES 0"),
            ("EXAMINE INBOX", "1201 EXISTS"),
            ("FETCH 1 (FLAGS BODY[])", "\\Flagged mine"),
            ("FETCH 1 BODY[]", std::str::from_utf8(OFFER).unwrap()),
        ],
    )
    .await;
}

#[tokio::test]
async fn shared_mailbox_audit_folder_is_visible_and_read_only() {
    let server = TestServer::start().await;
    let info = create_disabled_account(&server, "info", AccountState::SharedMailbox).await;
    for member in [server.ada, server.bob] {
        server.change(Delegate { owner: info, delegate: AccountId(member.0) }.set(true)).await;
    }
    server.deliver(MailboxId(info.0), OFFER).await;
    let mut ada = server.login("ada").await;
    run_script(
        &mut ada,
        &[
            ("SELECT Shared/info/INBOX", "[READ-WRITE]"),
            ("STORE 1 +FLAGS (\\Seen)", " OK"),
            ("STORE 1 +FLAGS (\\Answered)", " OK"),
            ("STORE 1 +FLAGS (\\Answered)", " OK"),
            ("CREATE Shared/info/Done", " OK"),
        ],
    )
    .await;
    // Bob logs in to the shared mailbox directly, as in Exchange.
    let mut bob = server.login("bob/info").await;
    run_script(
        &mut bob,
        &[
            ("SELECT INBOX", " OK"),
            ("MOVE 1 Done", " OK"),
            ("SELECT \"Who did what\"", "[READ-ONLY]"),
            ("SEARCH ALL", "* SEARCH 1 2\r"),
            ("SEARCH FROM ada SUBJECT \"Answered: Angebot\"", "* SEARCH 1\r"),
            ("SEARCH FROM bob SUBJECT \"Moved to Done\"", "* SEARCH 2\r"),
            ("DELETE \"Who did what\"", "[NOPERM]"),
            ("RENAME \"Who did what\" Gone", "[NOPERM]"),
            ("APPEND \"Who did what\" {1+}\r\nx", "[NOPERM]"),
        ],
    )
    .await;
    run_script(
        &mut ada,
        &[
            ("SELECT \"Shared/info/Who did what\"", "[READ-ONLY]"),
            ("FETCH 1 BODY[TEXT]", "- Angebot für Sie"),
            ("DELETE \"Shared/info/Who did what\"", "[NOPERM]"),
        ],
    )
    .await;
}

#[tokio::test]
async fn managers_create_public_folders_without_hiding_personal_ones() {
    let server = TestServer::start().await;
    let public =
        create_disabled_account(&server, "public-folders", AccountState::PublicFolders).await;
    let (mut ada, mut bob) = (server.login("ada").await, server.login("bob").await);
    run_script(&mut bob, &[("CREATE Public/Archive", " OK")]).await;
    bob.append("Public/Archive", b"Subject: mine\r\n\r\n").await;
    server
        .change(Share::set(public, Share::ALL, AccountId(server.ada.0), Some(ShareAccess::Own)))
        .await;
    run_script(
        &mut ada,
        &[
            ("CREATE Public/News", " OK"),
            ("CREATE Public/Archive", " OK"),
            ("GETACL Public/News", r#"ACL "Public/News" "@example.test" "lr""#),
            ("LIST \"\" *", "!public-folders"),
            ("CREATE Public/A", " OK"),
            ("RENAME Public/A Public/New/A", " OK"),
            ("GETACL Public/New", "@example.test"),
        ],
    )
    .await;
    ada.append("Public/News", OFFER).await;
    run_script(
        &mut bob,
        &[
            ("LIST \"\" Public/%", "Public/News"),
            ("SELECT Public/News", "[READ-ONLY]"),
            ("FETCH 1 BODY[]", "secret text"),
            ("SELECT Public/Archive", "[READ-WRITE]"),
            ("FETCH 1 BODY[]", "Subject: mine"),
            ("CREATE Public/News/More", "[NOPERM]"),
            ("CREATE Public/2027/May", " OK"),
        ],
    )
    .await;
}

#[tokio::test]
async fn quota_of_another_mailbox_needs_full_access() {
    let (server, _ada, mut bob) = setup_team_folder().await;
    let ada = AccountId(server.ada.0);
    let grant = |access| Share::set(ada, Share::ALL, AccountId(server.bob.0), Some(access));
    server.create_mailbox(ada, Some(10 * 1024)).await;
    server.change(grant(ShareAccess::Write)).await;
    let hidden =
        [("GETQUOTAROOT Shared/ada/Team", "!STORAGE"), ("GETQUOTA Shared/ada", "[NONEXISTENT]")];
    run_script(&mut bob, &hidden).await;
    server.change(grant(ShareAccess::Own)).await;
    let visible = [
        ("GETQUOTAROOT Shared/ada/Team", r#"* QUOTAROOT "Shared/ada/Team" "Shared/ada""#),
        ("GETQUOTA Shared/ada", r#"* QUOTA "Shared/ada" (STORAGE 1 10)"#),
    ];
    run_script(&mut bob, &visible).await;
}

#[tokio::test]
async fn private_messages_are_absent_until_the_owner_permits_them() {
    const PRIVATE: &[u8] = b"Subject: Doctor\r\nSensitivity: Private\r\n\r\nsecret\r\n";
    let (server, mut ada, mut bob) = setup_team_folder().await;
    ada.append("Team", PRIVATE).await;
    run_script(&mut ada, &[("SETACL Team bob lrswite", " OK"), ("SELECT Team", "2 EXISTS")]).await;
    run_script(
        &mut bob,
        &[
            ("STATUS Shared/ada/Team (MESSAGES UNSEEN)", "(MESSAGES 1 UNSEEN 1)"),
            ("LIST \"\" Shared/ada/Team RETURN (STATUS (MESSAGES))", "(MESSAGES 1)"),
            ("SELECT Shared/ada/Team", "* 1 EXISTS"),
        ],
    )
    .await;
    ada.append("Team", PRIVATE).await;
    run_script(&mut ada, &[("UID MOVE 2 Trash", " OK")]).await;
    run_script(
        &mut bob,
        &[
            ("NOOP", "!EX"),
            ("UID FETCH 1:* (ENVELOPE BODY.PEEK[])", "!Doctor"),
            ("UID SEARCH RETURN (COUNT) TEXT secret", "COUNT 1"),
            ("UID SORT (SUBJECT) UTF-8 SUBJECT Doctor", "!SORT 3"),
            ("UID THREAD REFERENCES UTF-8 ALL", "!(3)"),
            ("UID COPY 3 INBOX", "!COPYUID"),
        ],
    )
    .await;

    let stored = server.stores.mailbox(server.ada).folder("Team").await.unwrap().uid_validity;
    let delegate = Delegate { owner: AccountId(server.ada.0), delegate: AccountId(server.bob.0) };
    server.change(delegate.grant(true)).await;
    let other_validity = format!("!UIDVALIDITY {stored}]");
    run_script(
        &mut server.login("bob").await,
        &[("SELECT Shared/ada/Team", &other_validity), ("UID FETCH 3 ENVELOPE", "Doctor")],
    )
    .await;
}

#[tokio::test]
async fn change_of_the_permission_for_private_items_ends_a_selected_session() {
    let (server, mut ada, _) = setup_team_folder().await;
    run_script(&mut ada, &[("SETACL Team bob lr", " OK")]).await;
    let delegate = Delegate { owner: AccountId(server.ada.0), delegate: AccountId(server.bob.0) };
    for is_permitted in [true, false] {
        let mut bob = server.login("bob").await;
        run_script(&mut bob, &[("SELECT Shared/ada/Team", "1 EXISTS")]).await;
        server.change(delegate.grant(is_permitted)).await;
        bob.send(b"f FETCH 1 ENVELOPE\r\n").await;
        assert_eq!(bob.read_to_end().await, "* BYE your access to private messages has changed\n");
    }
}
