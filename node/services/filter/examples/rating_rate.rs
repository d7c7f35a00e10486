//! Measures the false positive and false negative rates of the spam score: `rating_rate FOLDER`.
//! Directories with `spam-` in their path contain spam, and all others contain ham. Each `.txt` or
//! `.eml` file is one message.
//!
//! The senders of old mail cannot be authenticated and no DNSBL is queried, so only the content
//! rules and the Bayes classifier are measured.

use std::{collections::HashSet, fs, path::Path, time::Instant};

use posthouse_directory::BayesTable;
use posthouse_filter::{
    bayes::{spam_probability, tokenize},
    sender_auth::{AuthResult, ConnectionInfo, DmarcCheck, DmarcPolicy, SenderAuth, SpfCheck},
    spam_score::{JUNK_THRESHOLD, ScoreInputs, evaluate},
};

struct Sample {
    is_spam: bool,
    tokens: Vec<u32>,
    bytes: Vec<u8>,
}

fn read_corpus(folder: &Path, seen: &mut HashSet<blake3::Hash>, into: &mut Vec<Sample>) {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    for path in entries.map(|entry| entry.path()) {
        if path.is_dir() {
            read_corpus(&path, seen, into);
        } else if path.extension().is_some_and(|extension| extension == "txt" || extension == "eml")
            && let Ok(bytes) = fs::read(&path)
            && seen.insert(blake3::hash(&bytes))
        {
            let is_spam = folder.to_string_lossy().contains("spam-");
            into.push(Sample { is_spam, tokens: tokenize(&bytes, &[7; 32]), bytes });
        }
    }
}

/// Returns the samples in an order that differs between rounds but is the same in every run.
fn shuffled(all: &[Sample], round: u64) -> Vec<&Sample> {
    let mut mixed: Vec<_> = all.iter().enumerate().collect();
    mixed.sort_by_cached_key(|(at, _)| {
        *blake3::hash(&[round.to_le_bytes(), (*at as u64).to_le_bytes()].concat()).as_bytes()
    });
    mixed.into_iter().map(|(_, mail)| mail).collect()
}

/// Returns whether the total spam score reaches the junk threshold.
fn is_junk(mail: &Sample, probability: Option<f64>) -> bool {
    let connection = ConnectionInfo {
        client: [192, 0, 2, 1].into(),
        helo: "mx.sender.test",
        host: "mail.example.test",
        sender: "someone@sender.test",
    };
    let spf =
        SpfCheck { outcome: AuthResult::None, domain: String::new(), is_helo_identity: false };
    let dmarc =
        DmarcCheck { outcome: AuthResult::None, domain: String::new(), policy: DmarcPolicy::None };
    let sender = SenderAuth { spf, signatures: Vec::new(), dmarc };
    let inputs = ScoreInputs { bayes_probability: probability, ..ScoreInputs::default() };
    let reasons = evaluate(&mail.bytes, &connection, &sender, &inputs);
    reasons.iter().map(|reason| reason.points).sum::<i32>() >= JUNK_THRESHOLD
}

/// Trains on the first `share` of the samples, up to `limits` messages per class, and classifies
/// the rest.
fn round(all: &[&Sample], share: f64, limits: [usize; 2]) -> [[[usize; 2]; 3]; 2] {
    let (learn, test) = all.split_at((all.len() as f64 * share) as usize);
    let mut table = BayesTable::default();
    for mail in learn {
        let kind = usize::from(mail.is_spam);
        if (table.messages[kind] as usize) < limits[kind] {
            table.messages[kind] += 1;
            mail.tokens.iter().for_each(|word| table.counts[*word as usize][kind] += 1);
        }
    }
    // For ham and for spam, by Bayes alone, by the spam score and by the score without Bayes: the
    // number flagged as spam and the total.
    let mut flagged = [[[0; 2]; 3]; 2];
    for mail in test {
        let probability = spam_probability(&table, &mail.tokens);
        let spam = [
            probability.is_some_and(|probability| probability >= 0.9),
            is_junk(mail, probability),
            is_junk(mail, None),
        ];
        for (count, is_spam) in flagged[usize::from(mail.is_spam)].iter_mut().zip(spam) {
            count[0] += usize::from(is_spam);
            count[1] += 1;
        }
    }
    flagged
}

fn main() {
    let folder = std::env::args().nth(1).expect("name a folder of messages");
    let (begin, mut all) = (Instant::now(), Vec::new());
    read_corpus(Path::new(&folder), &mut HashSet::new(), &mut all);
    let spam = all.iter().filter(|mail| mail.is_spam).count();
    println!("{} good, {spam} spam, read in {:.0?}\n", all.len() - spam, begin.elapsed());
    println!("| trained | classified by | false positives | false negatives |");
    println!("| --- | --- | ---: | ---: |");
    for (title, share, limit) in
        [("80 %", 0.8, [usize::MAX; 2]), ("400 good, 200 spam", 0.5, [400, 200])]
    {
        let mut sum = [[[0; 2]; 3]; 2];
        for number in 0..5 {
            let flagged = round(&shuffled(&all, number), share, limit);
            for (sum, flagged) in
                sum.iter_mut().flatten().flatten().zip(flagged.iter().flatten().flatten())
            {
                *sum += flagged;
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
