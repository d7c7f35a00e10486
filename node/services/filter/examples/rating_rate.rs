//! Measures the false positive and false negative rates of the spam score: `rating_rate FOLDER`.
//! Directories with `spam-` in their path contain spam, and all others contain ham. Each `.txt` or
//! `.eml` file is one message.
//!
//! The senders of old mail cannot be authenticated and no DNSBL is queried, so only the content
//! rules and the Bayes classifier are measured.

use std::{collections::HashSet, fs, path::Path, time::Instant};

use posthouse_directory::Learnt;
use posthouse_filter::{
    rating::{JUNK, Known, rate},
    sender::{Connection, Dmarc, Outcome, Policy, Sender, Spf},
    words::{judge, words},
};

struct Mail {
    is_spam: bool,
    words: Vec<u32>,
    bytes: Vec<u8>,
}

fn read(folder: &Path, seen: &mut HashSet<blake3::Hash>, into: &mut Vec<Mail>) {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    for path in entries.map(|entry| entry.path()) {
        if path.is_dir() {
            read(&path, seen, into);
        } else if path.extension().is_some_and(|ending| ending == "txt" || ending == "eml")
            && let Ok(bytes) = fs::read(&path)
            && seen.insert(blake3::hash(&bytes))
        {
            let is_spam = folder.to_string_lossy().contains("spam-");
            into.push(Mail { is_spam, words: words(&bytes, &[7; 32]), bytes });
        }
    }
}

/// Returns the samples in an order that differs between rounds but is the same in every run.
fn mixed(all: &[Mail], round: u64) -> Vec<&Mail> {
    let mut mixed: Vec<_> = all.iter().enumerate().collect();
    mixed.sort_by_cached_key(|(at, _)| {
        *blake3::hash(&[round.to_le_bytes(), (*at as u64).to_le_bytes()].concat()).as_bytes()
    });
    mixed.into_iter().map(|(_, mail)| mail).collect()
}

/// Returns whether the total spam score reaches the junk threshold.
fn is_junk(mail: &Mail, words: Option<f64>) -> bool {
    let connection = Connection {
        client: [192, 0, 2, 1].into(),
        helo: "mx.sender.test",
        host: "mail.example.test",
        sender: "someone@sender.test",
    };
    let spf = Spf { outcome: Outcome::None, domain: String::new(), by_helo: false };
    let dmarc = Dmarc { outcome: Outcome::None, domain: String::new(), policy: Policy::None };
    let sender = Sender { spf, signatures: Vec::new(), dmarc };
    let known = Known { words, ..Known::default() };
    let reasons = rate(&mail.bytes, &connection, &sender, &known);
    reasons.iter().map(|reason| reason.points).sum::<i32>() >= JUNK
}

/// Trains on the first `share` of the samples, up to `limits` messages per class, and classifies
/// the rest.
fn round(all: &[&Mail], share: f64, most: [usize; 2]) -> [[[usize; 2]; 3]; 2] {
    let (learn, test) = all.split_at((all.len() as f64 * share) as usize);
    let mut learnt = Learnt::default();
    for mail in learn {
        let kind = usize::from(mail.is_spam);
        if (learnt.messages[kind] as usize) < most[kind] {
            learnt.messages[kind] += 1;
            mail.words.iter().for_each(|word| learnt.counts[*word as usize][kind] += 1);
        }
    }
    // For ham and for spam, by Bayes alone, by the spam score and by the score without Bayes: the
    // number flagged as spam and the total.
    let mut called = [[[0; 2]; 3]; 2];
    for mail in test {
        let odds = judge(&learnt, &mail.words);
        let spam = [odds.is_some_and(|odds| odds >= 0.9), is_junk(mail, odds), is_junk(mail, None)];
        for (count, is_spam) in called[usize::from(mail.is_spam)].iter_mut().zip(spam) {
            count[0] += usize::from(is_spam);
            count[1] += 1;
        }
    }
    called
}

fn main() {
    let folder = std::env::args().nth(1).expect("name a folder of messages");
    let (begin, mut all) = (Instant::now(), Vec::new());
    read(Path::new(&folder), &mut HashSet::new(), &mut all);
    let spam = all.iter().filter(|mail| mail.is_spam).count();
    println!("{} good, {spam} spam, read in {:.0?}\n", all.len() - spam, begin.elapsed());
    println!("| learnt | judged by | good mail called spam | spam missed |");
    println!("| --- | --- | ---: | ---: |");
    for (title, share, most) in
        [("80 %", 0.8, [usize::MAX; 2]), ("400 good, 200 spam", 0.5, [400, 200])]
    {
        let mut sum = [[[0; 2]; 3]; 2];
        for number in 0..5 {
            let called = round(&mixed(&all, number), share, most);
            for (sum, called) in
                sum.iter_mut().flatten().flatten().zip(called.iter().flatten().flatten())
            {
                *sum += called;
            }
        }
        for (at, by) in ["words alone", "the rating", "the rating without words"].iter().enumerate()
        {
            let part =
                |kind: usize| 100.0 * sum[kind][at][0] as f64 / sum[kind][at][1].max(1) as f64;
            println!("| {title} | {by} | {:.2} % | {:.1} % |", part(0), 100.0 - part(1));
        }
    }
}
