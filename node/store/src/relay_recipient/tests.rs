use uuid::Uuid;

use super::*;
use crate::directive::{MailOrigin, MailOriginKind, RejectedRecipient};

const TO: &str = "a@x.test";
const ANNA: MailboxId = MailboxId(Uuid::from_u128(7));

/// Returns the recipient that has this kind, and the address and DSN parameters of `stored`.
fn encode(kind: RecipientKind<'_>, stored: &RelayRecipient) -> RelayRecipient {
    let (address, notify) = (stored.address.clone(), stored.notify());
    match kind {
        RecipientKind::Address => {
            RelayRecipient::new(address, stored.original().map(str::to_owned), notify)
        }
        RecipientKind::Mailbox(mailbox) => RelayRecipient::mailbox(address, mailbox, notify),
        RecipientKind::SentCopy(mailbox) => RelayRecipient::sent_copy(address, mailbox.unwrap()),
        RecipientKind::JournalReport => RelayRecipient::journal_report(address),
        RecipientKind::Directive(directive) => directive.unwrap().into(),
    }
}

/// Checks that `recipient` is stored as `bytes`, and that decoding them loses nothing.
#[track_caller]
fn check(recipient: &RelayRecipient, bytes: &[u8]) {
    assert_eq!(postcard::to_vec(recipient).unwrap(), bytes, "{recipient:?}");
    let stored: RelayRecipient = postcard::from_bytes(bytes).unwrap();
    assert_eq!(&encode(stored.kind(), &stored), recipient);
}

#[test]
fn addresses_and_mailboxes_keep_their_stored_form() {
    let mailbox = |delivered_to, policy_applied, by_id| {
        RelayRecipient::mailbox(TO.into(), QueuedMailbox { delivered_to, policy_applied, by_id }, 6)
    };
    let rows: [(RelayRecipient, &[u8]); 8] = [
        (RelayRecipient::new(TO.into(), None, 6), b"\x08a@x.test\x00\x06"),
        (
            RelayRecipient::new(TO.into(), Some("rfc822;o@x.test".into()), 1),
            b"\x08a@x.test\x01\x0frfc822;o@x.test\x01",
        ),
        (mailbox(None, false, false), b"\x08a@x.test\x00\x86"),
        (mailbox(None, true, false), b"\x08a@x.test\x00\xc6"),
        (mailbox(None, false, true), b"\x08a@x.test\x00\xa6"),
        (mailbox(Some("o@x.test"), true, true), b"\x08a@x.test\x01\x0frfc822;o@x.test\xe6"),
        (
            RelayRecipient::sent_copy("Sent/a@x.test".into(), ANNA),
            b"\x0dSent/a@x.test\x01\x2400000000-0000-0000-0000-000000000007\x90",
        ),
        (RelayRecipient::journal_report(TO.into()), b"\x08a@x.test\x00\x08"),
    ];
    for (recipient, bytes) in rows {
        check(&recipient, bytes);
        assert_eq!(Some(recipient.notify()), bytes.last().map(|bits| bits % 8));
    }
}

#[test]
fn directives_keep_their_stored_form() {
    let recipients = vec![RelayRecipient::mailbox(TO.into(), QueuedMailbox::default(), 2)];
    let origin = MailOrigin { kind: MailOriginKind::LocalPost, author: None, via: Some(TO.into()) };
    let rejected = vec![RejectedRecipient { address: TO.into(), rule: "r".into() }];
    for (directive, label, json) in [
        (Directive::Copy(vec![TO.into()]), "(copy)", r#"{"copy":["a@x.test"]}"#),
        (
            Directive::Hold { rule: "r".into(), recipients: recipients.clone() },
            "(quarantine)",
            r#"{"hold":{"rule":"r","recipients":[{"address":"a@x.test","original":null,"notify":130}]}}"#,
        ),
        (
            Directive::Journal { to: TO.into(), recipients: vec!["To: b".into()] },
            "(journal)",
            r#"{"journal":{"to":"a@x.test","recipients":["To: b"]}}"#,
        ),
        (Directive::Readdress(TO.into()), "(journal)", r#"{"readdress":"a@x.test"}"#),
        (
            Directive::Screen { origin, recipients },
            "(rules)",
            r#"{"screen":{"origin":{"kind":"local_post","author":null,"via":"a@x.test"},"recipients":[{"address":"a@x.test","original":null,"notify":130}]}}"#,
        ),
        (
            Directive::Reject { author: Some(ANNA), recipients: rejected },
            "(rejected)",
            r#"{"reject":{"author":"00000000-0000-0000-0000-000000000007","recipients":[{"address":"a@x.test","rule":"r"}]}}"#,
        ),
    ] {
        let recipient = RelayRecipient::from(directive);
        check(&recipient, &postcard::to_vec(&(label, Some(json), 0x08_u8)).unwrap());
        assert_eq!((recipient.original(), recipient.notify()), (None, 0));
    }
}

#[test]
fn no_dsn_parameter_selects_another_kind() {
    for original in [None, Some(r#"{"copy":["eve@far.test"]}"#.into()), Some(ANNA.0.to_string())] {
        for notify in 0..=u8::MAX {
            let recipient = RelayRecipient::new("(copy)".into(), original.clone(), notify);
            assert!(matches!(recipient.kind(), RecipientKind::Address), "{recipient:?}");
        }
    }
}

#[test]
fn recipients_of_the_previous_release_round_trip() {
    // A scheduled message from a shared mailbox, from the fixture `88d6052`.
    let bytes = b"\x04\x19Sent/support@example.test\x01$01973083-5bcb-73a1-b7e0-7c1269dd0e92\x90\
        \x10bob@example.test\x01\x17rfc822;bob@example.test\x86\
        \t(journal)\x01Q{\"journal\":{\"to\":\"journal@remote.example\",\
        \"recipients\":[\"To: bob@example.test\"]}}\x08\
        \x06(copy)\x01\x1e{\"copy\":[\"chen@example.test\"]}\x08";
    let stored: Vec<RelayRecipient> = postcard::from_bytes(bytes).unwrap();
    let encoded: Vec<_> = stored.iter().map(|one| encode(one.kind(), one)).collect();
    assert_eq!(postcard::to_vec(&encoded).unwrap(), bytes);
}
