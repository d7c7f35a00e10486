//! Clients for external spam filters: rspamd over HTTP, and SpamAssassin over the spamd protocol.

use serde::Deserialize;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    time::{Instant, timeout_at},
};

use super::{Kind, Letter, Pipe, Place};
use crate::rating::Points;

/// Maximum size of a response, in bytes.
const MAX_ANSWER: u64 = 1 << 20;
/// Maximum number of rule names that are kept.
const MAX_RULES: usize = 5;

/// The result of an external spam filter.
#[derive(Clone, Debug, PartialEq)]
pub struct Rated {
    /// The score, scaled so that the filter's spam threshold corresponds to
    /// [`crate::spam_score::JUNK_THRESHOLD`].
    pub points: Points,
    /// The names of the rules that contributed most.
    pub rules: Vec<String>,
}

impl Rated {
    fn of(points: f64, limit: f64, mut rules: Vec<(String, f64)>) -> Self {
        let share = if limit > 0.0 { points / limit } else { 0.0 };
        rules.sort_by(|a, b| b.1.total_cmp(&a.1));
        let weighty = rules.into_iter().filter(|(_, points)| *points > 0.0).take(MAX_RULES);
        let points = (share * f64::from(crate::rating::JUNK)).clamp(-1_000.0, 1_000.0);
        Self { points: points.round() as Points, rules: weighty.map(|(name, _)| name).collect() }
    }
}

/// Connects to the filter and requests a score, with a timeout at `deadline`.
pub async fn rate(place: &Place, letter: &Letter<'_>, until: Instant) -> Result<Rated, String> {
    let asked = async { ask(place, place.connect().await?, letter).await };
    timeout_at(until, asked).await.unwrap_or_else(|_| Err("it takes too long".to_owned()))
}

/// Requests a score over an open connection to a filter.
pub(crate) async fn ask(
    place: &Place,
    pipe: Box<dyn Pipe>,
    letter: &Letter<'_>,
) -> Result<Rated, String> {
    match place.kind {
        Kind::Rspamd => rspamd(place, pipe, letter).await,
        Kind::Spamd => spamd(pipe, letter).await,
        _ => Err("it does not rate mail".to_owned()),
    }
}

async fn exchange(mut pipe: Box<dyn Pipe>, head: &str, message: &[u8]) -> Result<String, String> {
    let broken = |error: std::io::Error| error.to_string();
    pipe.write_all(head.as_bytes()).await.map_err(broken)?;
    pipe.write_all(message).await.map_err(broken)?;
    pipe.flush().await.map_err(broken)?;
    let mut answer = Vec::new();
    pipe.take(MAX_ANSWER).read_to_end(&mut answer).await.map_err(broken)?;
    Ok(String::from_utf8_lossy(&answer).into_owned())
}

/// Removes control characters, so that a value cannot end its header line.
fn line(text: &str) -> String {
    text.chars().filter(|c| !c.is_control()).collect()
}

#[derive(Deserialize)]
struct Symbol {
    #[serde(default)]
    score: f64,
}

#[derive(Deserialize)]
struct Checked {
    score: f64,
    required_score: f64,
    #[serde(default)]
    symbols: std::collections::BTreeMap<String, Symbol>,
}

async fn rspamd(place: &Place, pipe: Box<dyn Pipe>, letter: &Letter<'_>) -> Result<Rated, String> {
    let mut head = format!(
        "POST /checkv2 HTTP/1.0\r\nHost: {}\r\nContent-Length: {}\r\nIP: {}\r\nHelo: {}\r\nFrom: {}\r\n",
        place.address,
        letter.message.len(),
        letter.client,
        line(letter.helo),
        line(letter.sender),
    );
    for recipient in letter.recipients {
        head += &format!("Rcpt: {}\r\n", line(recipient));
    }
    let answer = exchange(pipe, &(head + "\r\n"), letter.message).await?;
    let (first, json) = answer.split_once("\r\n\r\n").ok_or("its answer is not complete")?;
    if first.split(' ').nth(1) != Some("200") {
        return Err(first.lines().next().unwrap_or_default().to_owned());
    }
    let Checked { score, required_score, symbols } = serde_json::from_str(json)
        .map_err(|error| format!("its answer cannot be read: {error}"))?;
    let rules = symbols.into_iter().map(|(name, symbol)| (name, symbol.score));
    Ok(Rated::of(score, required_score, rules.collect()))
}

async fn spamd(pipe: Box<dyn Pipe>, letter: &Letter<'_>) -> Result<Rated, String> {
    let head = format!("SYMBOLS SPAMC/1.5\r\nContent-length: {}\r\n\r\n", letter.message.len());
    let answer = exchange(pipe, &head, letter.message).await?;
    understand(&answer).ok_or_else(|| answer.lines().next().unwrap_or("it says nothing").to_owned())
}

/// Parses `Spam: True ; 7.5 / 5.0`, and the rule names that follow the blank line.
fn understand(answer: &str) -> Option<Rated> {
    let (head, body) = answer.split_once("\r\n\r\n")?;
    head.lines().next()?.contains(" 0 ").then_some(())?;
    let (_, said) = head.lines().find_map(|line| line.strip_prefix("Spam: "))?.split_once(';')?;
    let (points, limit) = said.split_once('/')?;
    let names = body.trim().split(',').map(str::trim).filter(|name| !name.is_empty());
    let rules = names.map(|name| (name.to_owned(), 1.0)).collect();
    Some(Rated::of(points.trim().parse().ok()?, limit.trim().parse().ok()?, rules))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_of_spamd_is_read_by_its_own_limit() {
        let answer = "SPAMD/1.1 0 EX_OK\r\nContent-length: 9\r\nSpam: True ; 7.5 / 5.0\r\n\r\nBAYES_99,GTUBE\r\n";
        let rated = understand(answer).unwrap();
        assert_eq!((rated.points, rated.rules.len()), (90, 2));
        assert_eq!(understand("SPAMD/1.1 76 Bad header line\r\n\r\n"), None);
        assert_eq!(understand(""), None);
    }
}
