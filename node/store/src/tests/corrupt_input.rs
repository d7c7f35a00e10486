//! Tests corrupt commands and malformed messages.

use rand::{RngExt, SeedableRng, rngs::StdRng};

use super::*;
use crate::command::Command;

fn sample_commands() -> Vec<Bytes> {
    let append = Request::Append {
        mailbox: ADA,
        folder: "INBOX".into(),
        messages: vec![new_item(b"Subject: x\r\n\r\nbody", 1, &["k"])],
    };
    let set_flags = Request::SetFlags {
        mailbox: ADA,
        folder: FolderId(1),
        uids: UidSet(vec![(1, 5)]),
        change: crate::FlagChange::Add,
        flags: flags(8, &["$Junk"]),
        unchanged_since: Some(9),
    };
    let requests = [append, set_flags, deliver(vec![local(ADA)], vec![relay("a@x")], "hello")];
    let calls = requests.into_iter().enumerate().map(|(number, request)| Call {
        id: RequestId(number as u128 + 1000),
        at: Timestamp(7),
        request,
    });
    calls.filter_map(|call| prepare(call).ok()).map(|prepared| prepared.command).collect()
}

#[test]
fn corrupt_command_never_stops_the_state_machine() {
    let mut bench = TestBench::with_ada();
    let samples = sample_commands();
    assert_eq!(samples.len(), 3);
    let mut random = StdRng::seed_from_u64(3);
    for _ in 0..200 {
        let batch: Vec<Bytes> = (0..50)
            .map(|_| {
                let mut bytes = samples[random.random_range(0..samples.len())].to_vec();
                for _ in 0..random.random_range(1..6) {
                    let at = random.random_range(0..bytes.len());
                    match random.random_range(0..3) {
                        0 => bytes[at] = random.random(),
                        1 => bytes.insert(at, random.random()),
                        _ => bytes.truncate(at.max(1)),
                    }
                }
                bytes.into()
            })
            .collect();
        assert_eq!(bench.apply(batch).len(), 50);
    }
    bench.append(ADA, "INBOX", &["still here"]);
}

#[test]
fn any_message_can_be_searched() {
    let message = b"Subject: =?utf-8?q?Gr=C3=BC?= =?utf-8?B?w59l?=\r\nDate: Mon, 2 Nov 2026 10:00:00 +0100\r\n\
        Content-Type: multipart/mixed; boundary=b\r\n\r\n--b\r\nContent-Type: text/html; charset=windows-1251\r\n\
        Content-Transfer-Encoding: quoted-printable\r\n\r\n<p>=CF=F0</p>\r\n--b\r\n\
        Content-Type: message/rfc822; name=\"=?koi8-r?B?8NLJ18XU?=\"\r\n\r\nSubject: x\r\n\r\ny\r\n--b--\r\n";
    let mut random = StdRng::seed_from_u64(7);
    for _ in 0..3_000 {
        let mut bytes = message.to_vec();
        for _ in 0..random.random_range(1..8) {
            let at = random.random_range(0..bytes.len());
            match random.random_range(0..3) {
                0 => bytes[at] = random.random(),
                1 => bytes.insert(at, random.random()),
                _ => drop(bytes.remove(at)),
            }
        }
        crate::fuzz::search(&bytes);
    }
}

#[test]
fn truncated_command_never_decodes() {
    for sample in sample_commands() {
        assert!(Command::decode(&sample).is_ok());
        for length in 0..sample.len() {
            assert!(Command::decode(&sample[..length]).is_err(), "{length} of {}", sample.len());
        }
    }
}
