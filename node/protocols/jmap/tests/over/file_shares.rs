//! Links to file shares in the view of a message.

use crate::support::TestServer;

#[tokio::test]
async fn link_to_a_file_share_keeps_its_path_and_is_not_navigable() {
    let server = TestServer::new().await;
    for (attribute, path) in [
        (r"href='file:///\\files\Q1%20plan\B%C3%BCro.xlsx'", Some(r"\\files\Q1 plan\Büro.xlsx")),
        ("href='file://files/plans/a.txt'", Some(r"\\files\plans\a.txt")),
        ("href='FILE://///files/plans'", Some(r"\\files\plans")),
        ("href='file:////files/plans'", Some(r"\\files\plans")),
        (r"href=' \\files\100%25 done'", Some(r"\\files\100%25 done")),
        ("href='file:///S:/plans'", Some(r"S:\plans")),
        ("href='file://localhost/S:/plans'", Some(r"S:\plans")),
        (r"href='S:\plans'", Some(r"S:\plans")),
        ("href='smb://files/plans'", Some("smb://files/plans")),
        (r#"href='\\files\" href="x'"#, Some(r"\\files\&quot; href=&quot;x")),
        ("href='file:///home/anna'", None),
        ("href='file://'", None),
        ("href='//files/plans'", None),
        ("href='file://files/a%0Ab'", None),
        ("href='file://files/a%E2%80%AEb'", None),
        (r"data-path='\\files\plans'", None),
    ] {
        let message =
            format!("Content-Type: text/html; charset=utf-8\r\n\r\n<a {attribute}>Plan</a>");
        let id = server.deliver_to_anna(&message).await;
        let view = server.anna.get(&format!("/jmap/view/me/{id}")).await.text;
        let tag = view.split_once("<a ").unwrap().1.split_once('>').unwrap().0;
        let kept = tag.split_once("data-path=\"").map(|(_, rest)| rest.split('"').next().unwrap());
        assert_eq!(kept, path, "{attribute}");
        assert!(!tag.contains("href=\""), "{tag}");
        let quoted = server.anna.get_email(&id, &["quotedHtml"]).await;
        assert!(quoted["quotedHtml"].as_str().unwrap().contains("<a>Plan</a>"), "{quoted}");
    }
}
