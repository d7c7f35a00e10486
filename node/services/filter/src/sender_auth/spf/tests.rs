use std::collections::HashMap;

use super::*;

/// DNS records by name: TXT strings, IP addresses, host names prefixed with `>`, or `?` for a
/// server that does not respond.
struct Zone(HashMap<&'static str, Vec<&'static str>>);

impl Zone {
    fn records(&self, name: &str) -> LookupResult<&'static str> {
        let name = name.trim_end_matches('.').to_ascii_lowercase();
        let all = self.0.get(name.as_str()).cloned().unwrap_or_default();
        if all.contains(&"?") { Err(AuthResult::TempError) } else { Ok(all) }
    }

    fn hosts(&self, name: &str) -> LookupResult<String> {
        Ok(self
            .records(name)?
            .iter()
            .filter_map(|one| Some(one.strip_prefix('>')?.into()))
            .collect())
    }
}

impl SpfResolver for Zone {
    async fn lookup_txt(&self, name: &str) -> LookupResult<Vec<u8>> {
        let is_text = |one: &&str| !one.starts_with('>') && one.parse::<IpAddr>().is_err();
        let texts = self.records(name)?.into_iter().filter(is_text);
        Ok(texts.map(|text| text.as_bytes().to_vec()).collect())
    }

    async fn lookup_addresses(&self, name: &str, v6: bool) -> LookupResult<IpAddr> {
        let addresses = self.records(name)?.into_iter().filter_map(|one| one.parse().ok());
        Ok(addresses.filter(|address: &IpAddr| address.is_ipv6() == v6).collect())
    }

    async fn lookup_mx(&self, name: &str) -> LookupResult<String> {
        self.hosts(name)
    }

    async fn lookup_ptr(&self, address: IpAddr) -> LookupResult<String> {
        self.hosts(&address.to_string())
    }
}

#[tokio::test]
async fn mechanisms_and_modifiers_give_the_expected_results() {
    let host = ("mx.there.test", vec!["192.0.2.7", "2001:db8::7"]);
    let below = ("1.2.0.192.in-addr.list.test", vec!["127.0.0.2"]);
    let other = ("other.test", vec!["v=spf1 ip4:192.0.2.1 -all"]);
    let back = ("192.0.2.1", vec![">mail.there.test", ">liar.test"]);
    let there = ("mail.there.test", vec!["192.0.2.1"]);
    let silent = ("silent.test", vec!["?"]);
    use AuthResult::{Fail, Neutral, None, Pass, PermError, SoftFail, TempError};
    for (records, client, want) in [
        (vec!["v=spf1 ip4:192.0.2.0/24 -all"], "192.0.2.1", Pass),
        (vec!["V=SPF1  +IP4:192.0.2.1  -ALL "], "192.0.2.1", Pass),
        (vec!["v=spf1 ip4:198.51.100.1/0 -all"], "192.0.2.1", Pass),
        (vec!["v=spf1 ip6:2001:db8::/0 -all"], "2001:470::1", Pass),
        (vec!["v=spf1 ip6:2001:db8::/32 -all"], "2001:db9::1", Fail),
        (vec!["v=spf1 ip6:::ffff:192.0.2.1 -all"], "192.0.2.1", Fail),
        (vec!["v=spf1 ip4:192.0.2.1 -all"], "::ffff:192.0.2.1", Pass),
        (vec!["v=spf1 ~all"], "192.0.2.1", SoftFail),
        (vec!["v=spf1"], "192.0.2.1", Neutral),
        (vec!["v=spf10 -all", "something else"], "192.0.2.1", None),
        (vec!["v=spf1 -all", "v=spf1 +all"], "192.0.2.1", PermError),
        (vec!["v=spf1 mx/24 -all", ">mx.there.test"], "192.0.2.1", Pass),
        (vec!["v=spf1 mx//64 -all", ">mx.there.test"], "2001:db8::1", Pass),
        (vec!["v=spf1 mx -all", ">mx.there.test"], "2001:db8::1", Fail),
        (vec!["v=spf1 a:mx.there.test/24//64 -all"], "192.0.2.1", Pass),
        (vec!["v=spf1 a -all", "192.0.2.1"], "192.0.2.1", Pass),
        (vec!["v=spf1 include:other.test ~all"], "192.0.2.1", Pass),
        (vec!["v=spf1 include:other.test ~all"], "192.0.2.2", SoftFail),
        (vec!["v=spf1 include:nothing.test ~all"], "192.0.2.2", PermError),
        (vec!["v=spf1 redirect=other.test"], "192.0.2.2", Fail),
        (vec!["v=spf1 redirect=nothing.test"], "192.0.2.2", PermError),
        (vec!["v=spf1 include:silent.test -all"], "192.0.2.2", TempError),
        (vec!["v=spf1 ptr:there.test -all"], "192.0.2.1", Pass),
        (vec!["v=spf1 ptr:liar.test -all"], "192.0.2.1", Fail),
        (vec!["v=spf1 exists:%{ir}.%{v}.list.test -all"], "192.0.2.1", Pass),
        (vec!["v=spf1 a:%{p}/24 -all"], "192.0.2.1", Pass),
        (vec!["v=spf1 a:no.test a:none.test a:never.test +all"], "192.0.2.1", PermError),
        (vec!["v=spf1 some.thing-new_1=x%{d}/y ip4:192.0.2.1 -all"], "192.0.2.1", Pass),
    ] {
        let mut zone = Zone(HashMap::from([
            host.clone(),
            below.clone(),
            other.clone(),
            back.clone(),
            there.clone(),
            silent.clone(),
        ]));
        zone.0.insert("sender.test", records.clone());
        let client = client.parse().unwrap();
        let outcome = check(&zone, client, "mx.sender.test", "anna@sender.test").await;
        assert_eq!(outcome, want, "{records:?} {client}");
    }
}

#[tokio::test]
async fn malformed_domain_gives_none() {
    let zone = Zone(HashMap::from([("sender.test", vec!["v=spf1 -all"])]));
    let client = IpAddr::from([192, 0, 2, 1]);
    let long = format!("a@{}.test", "x".repeat(64));
    for identity in ["", "PRINTER", "[192.0.2.1]", "a@sender..test", "a@sender", &long] {
        assert_eq!(check(&zone, client, "x", identity).await, AuthResult::None, "{identity}");
    }
    for identity in ["sender.test", "@sender.test", "a@b@SENDER.test."] {
        assert_eq!(check(&zone, client, "x", identity).await, AuthResult::Fail, "{identity}");
    }
}

#[test]
fn any_syntax_error_invalidates_the_record() {
    for text in [
        "all=x/%{d}", // An unknown modifier.
        "a:%{l1r-}.%{d2}.%{h}",
        "exists:%{S}%%",
        "mx:there.test.",
        "exp=why.there.test",
        "a:odd:name/with.there.test",
    ] {
        assert!(Record::parse(format!("v=spf1 {text} -all").as_bytes()).is_some(), "{text}");
    }
    for text in [
        "moo",
        "all:x",
        "-",
        "=x",
        "a/33",
        "a/032",
        "a//129",
        "a/24/64",
        "a:",
        "a:there",
        "a:there.4",
        "a:there.test:80",
        "a:192.0.2.1",
        "include",
        "ip4:192.0.2",
        "ip4:192.0.2.1/33",
        "ip4:2001:db8::1",
        "ip6:2001:db8::/129",
        "exists:%{x}.test",
        "exists:%{c}.test",
        "exists:%{d0}.test",
        "exists:%{d",
        "exists:%d.test",
        "redirect=a.test redirect=b.test",
        "exp=a.test exp=b.test",
        "x=%",
        "a:\u{fc}ber.test",
        "ip4:192.0.2.1\tip4:192.0.2.2",
    ] {
        assert!(Record::parse(format!("v=spf1 {text} -all").as_bytes()).is_none(), "{text}");
    }
}

#[test]
fn macros_are_expanded() {
    let value = |letter| match letter {
        's' => "strong-bad@email.test".to_owned(),
        'l' => "strong-bad".to_owned(),
        _ => "email.there.test".to_owned(),
    };
    for (text, want) in [
        ("%{d}", "email.there.test"),
        ("%{d2}", "there.test"),
        ("%{dr}", "test.there.email"),
        ("%{d2r}", "there.email"),
        ("%{d99999999999999999999999}", "email.there.test"),
        ("%{l-}", "strong.bad"),
        ("%{lr-}._x.%{d1}", "bad.strong._x.test"),
        ("%{S}", "strong-bad%40email.test"),
        ("%%%_%-", "% %20"),
    ] {
        assert_eq!(MacroString::parse(text, false).unwrap().expand(value), want, "{text}");
    }
}
