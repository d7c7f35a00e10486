//! Summarises a user's sign-ins from the security log, which is their only complete record.

use std::{cmp::Reverse, collections::BTreeMap};

use posthouse_api_types::{LogLine, LogSearch, SignInSummary};
use posthouse_directory::AccountId;

/// The largest number of lines that a log search returns.
const MAX_LINES: usize = 2_000;

fn account_field(account: AccountId) -> String {
    format!(" account={}", account.0)
}

/// Returns the search whose result [`summarise`] takes.
pub fn log_search(account: AccountId) -> LogSearch {
    LogSearch {
        category: "security".to_owned(),
        contains: account_field(account),
        since: None,
        until: None,
        limit: MAX_LINES,
    }
}

/// Returns the address, service and mechanism of a sign-in. The text that a client chooses, such
/// as the name in a failed sign-in, is at neither end of a line and cannot imitate one.
fn parse<'a>(text: &'a str, account_field: &str) -> Option<(&'a str, &'a str, &'a str)> {
    let fields = text.strip_prefix("login succeeded service=\"")?.strip_suffix(account_field)?;
    let (service, fields) = fields.split_once("\" address=")?;
    let (address, fields) = fields.split_once(" mechanism=\"")?;
    Some((address, service, fields.split_once('"')?.0))
}

/// Groups the sign-ins by address, service and mechanism, with the most recent group first.
pub fn summarise(account: AccountId, lines: &[LogLine]) -> Vec<SignInSummary> {
    let field = account_field(account);
    let mut groups = BTreeMap::new();
    for line in lines {
        let Some(key @ (address, service, mechanism)) = parse(&line.text, &field) else { continue };
        let group = groups.entry(key).or_insert_with(|| SignInSummary {
            address: address.to_owned(),
            service: service.to_owned(),
            mechanism: mechanism.to_owned(),
            count: 0,
            first: line.at,
            last: line.at,
        });
        group.count += 1;
        group.first = group.first.min(line.at);
        group.last = group.last.max(line.at);
    }
    let mut all: Vec<_> = groups.into_values().collect();
    all.sort_by_key(|group| Reverse(group.last));
    all
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;

    #[test]
    fn only_the_accounts_own_successful_sign_ins_count() {
        let [anna, other] = [1, 2].map(|number| AccountId(Uuid::from_u128(number)));
        let success = |address: &str, account| {
            let fields = format!("service=\"imap\" address={address} mechanism=\"PLAIN\"");
            format!("login succeeded {fields} name=anna{}", account_field(account))
        };
        let texts = [
            success("192.0.2.1", anna),
            success("2001:db8::1", anna),
            success("192.0.2.1", anna),
            success("192.0.2.2", other),
            format!("login failed name={}", success("192.0.2.3", anna)),
        ];
        let line = |(at, text)| LogLine {
            node: String::new(),
            at,
            level: "info".into(),
            category: "security".into(),
            text,
        };
        let lines: Vec<_> = (1..).zip(texts).map(line).collect();
        let found = summarise(anna, &lines);
        let found: Vec<_> =
            found.iter().map(|one| (&*one.address, one.count, one.first, one.last)).collect();
        assert_eq!(found, [("192.0.2.1", 2, 1, 3), ("2001:db8::1", 1, 2, 2)]);
    }
}
