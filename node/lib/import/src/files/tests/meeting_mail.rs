//! Meeting messages in the layout that readpst 0.6.76 writes.

use rand::{Rng as _, SeedableRng as _, rngs::StdRng};

use crate::files::{pst, pst_meetings};

/// Returns a message in which everything that varies between runs derives from `run`.
fn meeting(summary: &str, run: u32) -> String {
    let boundary = format!("--boundary-LibPST-iamunique-{run}_-_-");
    let calendar = format!(
        "BEGIN:VCALENDAR\nVERSION:2.0\nPRODID:LibPST v0.6.{run}\nMETHOD:REQUEST\nBEGIN:VEVENT\n\
         UID:{run:#x}\nDTSTAMP:{run}\nCREATED:20110919T205428Z\nSUMMARY:{summary}\nEND:VEVENT\n\
         END:VCALENDAR\n\n"
    );
    format!(
        "Content-Type: multipart/mixed;\n\tboundary=\"{boundary}\"\n\n\
         \n--{boundary}\nContent-Type: text/plain\n\nDTSTAMP:from the author\n\
         \n--{boundary}\nContent-Type: text/calendar; method=\"REQUEST\"; charset=\"utf-8\"\n\n\
         {calendar}\
         \n--{boundary}\nContent-Type: text/calendar; charset=\"utf-8\"; name=\"i{run}.ics\"\n\
         Content-Disposition: attachment; filename=\"i{run}.ics\"\n\n{calendar}\n--{boundary}--\n\n"
    )
}

#[test]
fn meeting_mail_has_the_same_key_and_content_in_every_run() {
    let read = |summary, run| pst::message(meeting(summary, run).as_bytes());
    let first = read("Budget", 1);
    let text = String::from_utf8_lossy(&first.2);
    assert_eq!(text.matches("\r\nDTSTAMP:20110919T205428Z\r\n").count(), 2, "{text}");
    assert!(text.contains("DTSTAMP:from the author"), "{text}");
    assert_ne!(read("Lunch", 1).0, first.0);
    let mut random = StdRng::seed_from_u64(1);
    for _ in 0..100 {
        assert_eq!(read("Budget", random.random()), first);
    }
}

#[test]
fn normalising_is_idempotent_wherever_a_message_is_truncated() {
    let whole = bytes::Bytes::from(meeting("Budget", 7).replace('\n', "\r\n"));
    for length in 0..=whole.len() {
        let once = pst_meetings::normalize(whole.slice(..length));
        assert_eq!(pst_meetings::normalize(once.clone()), once);
    }
}
