//! Entry points for fuzzing. They panic if an invariant is violated.

use std::{collections::BTreeSet, sync::OnceLock};

use bytes::BytesMut;
use ldap3_proto::proto::{
    LdapDerefAliases, LdapFilter, LdapMsg, LdapOp, LdapSearchRequest, LdapSearchScope,
};
use posthouse_cluster::{Environment, Node, NodeId, NodeOptions};
use posthouse_directory::{
    Account, AccountId, AccountKind, Actor, Change, Directory, DirectoryOptions, Domain, DomainId,
    GroupInfo, Person, PersonQuery, User, new_id,
};

use crate::{
    codec::{
        LdapRequest, MAX_MESSAGE, MAX_MESSAGE_UNBOUND, Operation, decode, decode_filter, encode,
    },
    controls::RequestControls,
    entry::{EntryView, TreeEntry},
    search::SearchQuery,
    tree::{DirectoryTree, StaticEntry},
};

/// Decodes arbitrary bytes as a client's stream. Checks that every request consumes input, respects
/// the size limit and survives an encoding round trip.
pub fn messages(data: &[u8]) {
    let mut buffer = BytesMut::from(data);
    loop {
        let before = buffer.len();
        let Ok(Some(request)) = decode(&mut buffer, MAX_MESSAGE_UNBOUND) else { return };
        let consumed = before - buffer.len();
        assert!((1..=MAX_MESSAGE_UNBOUND).contains(&consumed));
        assert!(request.id > 0);
        check_round_trip(request);
    }
}

fn check_round_trip(request: LdapRequest) {
    let _ = RequestControls::parse(&request.controls, Operation::Search, true);
    let Some(op) = request.op else { return };
    // Only these operations have a single encoding for each decoded value.
    if !matches!(op, LdapOp::SearchRequest(_) | LdapOp::DelRequest(_) | LdapOp::UnbindRequest) {
        return;
    }
    let mut bytes = BytesMut::new();
    encode(LdapMsg::new(request.id, op.clone()), &mut bytes);
    let decoded = decode(&mut bytes, MAX_MESSAGE);
    assert_eq!(decoded.map(|request| request.and_then(|request| request.op)), Ok(Some(op)));
}

/// Decodes arbitrary bytes as a BER search filter. Checks that the indexed search returns exactly
/// the accounts that the filter matches.
pub fn filter(data: &[u8]) {
    let Some(filter) = decode_filter(data) else { return };
    let directory = directory();
    let tree = DirectoryTree::new(directory);
    let root = StaticEntry { dn: String::new(), attributes: Vec::new() };
    let Ok(query) = SearchQuery::new(&request(filter), tree.clone(), root) else { return };
    let mut expected = BTreeSet::new();
    directory.search_people(&PersonQuery::default(), &mut |_, account| {
        let entry = EntryView::Account(account);
        if query.matches(&entry) {
            expected.insert(entry.dn(&tree));
        }
        true
    });
    let found = query.run(usize::MAX, &|| false).entries;
    let people = found.iter().filter(|entry| matches!(entry, TreeEntry::Account(_)));
    let found: BTreeSet<String> = people.map(|entry| entry.view().dn(&tree)).collect();
    assert_eq!(found, expected);
}

fn request(filter: LdapFilter) -> LdapSearchRequest {
    LdapSearchRequest {
        base: String::new(),
        scope: LdapSearchScope::Subtree,
        aliases: LdapDerefAliases::Never,
        sizelimit: 0,
        timelimit: 0,
        typesonly: false,
        filter,
        attrs: Vec::new(),
    }
}

/// Returns a small directory that is shared by the whole run.
fn directory() -> &'static Directory {
    static PEOPLE: OnceLock<Directory> = OnceLock::new();
    PEOPLE.get_or_init(|| {
        let runtime = tokio::runtime::Runtime::new().expect("a runtime");
        let directory = runtime.block_on(create_directory());
        // Reads need no runtime, and background threads only confuse the fuzzer.
        runtime.shutdown_background();
        directory
    })
}

async fn create_directory() -> Directory {
    let folder = std::env::temp_dir().join(format!("posthouse-fuzz-{}", std::process::id()));
    std::fs::create_dir_all(folder.join("directory")).expect("a folder");
    let options = NodeOptions::standalone(NodeId(1), folder.join("log"));
    let node = Node::open(Environment::real(), options).await.expect("a node");
    let options = DirectoryOptions { folder: folder.join("directory"), bootstrap: true };
    let directory = Directory::open(&node, options).await.expect("a directory");
    let domain = Domain {
        id: DomainId(new_id()),
        name: "example.test".into(),
        aliases: Vec::new(),
        primary: true,
        description: String::new(),
    };
    let mut changes = vec![];
    for (number, name) in ["anna", "bert", "Ünal", "a b", "sales"].iter().enumerate() {
        changes.push(Change::PutAccount(Box::new(account(domain.id, number, name))));
    }
    changes.insert(0, Change::PutDomain(domain));
    let actor = Actor::System("fuzz".into());
    directory.change(actor, Change::All(changes)).await.expect("people");
    let _ = std::fs::remove_dir_all(folder);
    directory
}

fn account(domain: DomainId, number: usize, name: &str) -> Account {
    let person = Person {
        given_name: name.into(),
        surname: format!("van {name}"),
        phone: format!("+49 30 {number}"),
        title: "Dr.  X".into(),
        ..Person::default()
    };
    let kind = match number % 3 {
        0 => AccountKind::User(User { person, ..User::default() }),
        1 => AccountKind::Contact(person),
        _ => AccountKind::Group(GroupInfo::default()),
    };
    Account {
        display_name: name.into(),
        addresses: vec![format!("n.{number}@example.test")],
        ..Account::new(AccountId(new_id()), domain, format!("name{number}"), kind)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn piece(tag: u8, text: impl AsRef<[u8]>) -> Vec<u8> {
        [&[tag, text.as_ref().len() as u8], text.as_ref()].concat()
    }

    fn item(tag: u8, parts: &[Vec<u8>]) -> Vec<u8> {
        let content = parts.concat();
        [&[tag, content.len() as u8], &content[..]].concat()
    }

    #[test]
    fn ber_filters_are_decoded() {
        let equal = item(0xA3, &[piece(0x04, "cn"), piece(0x04, "anna")]);
        assert_eq!(decode_filter(&equal), Some(LdapFilter::Equality("cn".into(), "anna".into())));
        assert_eq!(decode_filter(b"\x87\x02"), None);
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 512, ..ProptestConfig::default() })]

        /// Mutates valid filters by changing, removing or inserting bytes.
        #[test]
        fn mutated_filters_match_correctly_or_are_rejected(
            which in 0usize..7,
            changes in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>(), 0u8..3), 0..6),
        ) {
            let cn = || piece(0x04, "cn");
            let substrings = item(0x30, &[piece(0x80, "an"), piece(0x81, "n"), piece(0x82, "a")]);
            let mut bytes = [
                item(0xA3, &[cn(), piece(0x04, "anna")]),
                item(0xA4, &[cn(), substrings]),
                item(0xA0, &[piece(0x87, "mail"), item(0xA2, &[item(0xA8, &[cn(), piece(0x04, "b")])])]),
                item(0xA9, &[piece(0x81, "2.5.13.2"), piece(0x82, "cn"), piece(0x83, "a  b")]),
                item(0xA9, &[
                    piece(0x81, "1.2.840.113556.1.4.803"), piece(0x82, "userAccountControl"), piece(0x83, "512"),
                ]),
                item(0xA2, &[item(0xA3, &[piece(0x04, "objectGUID"), piece(0x04, [0xC3; 16])])]),
                item(0xA3, &[piece(0x04, "anr"), piece(0x04, b"=van \xFC a")]),
            ][which].clone();
            for (at, value, kind) in changes {
                if bytes.is_empty() { break }
                let at = at.index(bytes.len());
                match kind {
                    0 => bytes[at] = value,
                    1 => _ = bytes.remove(at),
                    _ => bytes.insert(at, value),
                }
            }
            filter(&bytes);
        }
    }
}
