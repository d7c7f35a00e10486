//! Measures hostile searches in cost units, because elapsed time would depend on the machine.

use ldap3_proto::proto::{
    LdapDerefAliases, LdapFilter, LdapResultCode as Code, LdapSearchRequest, LdapSearchScope,
    LdapSubstringFilter,
};
use posthouse_cluster::{Environment, Node, NodeId, NodeOptions};
use posthouse_directory::{
    Account, AccountId, AccountKind, Actor, Change, Directory, DirectoryOptions, Domain, DomainId,
    GroupInfo, User, new_id,
};

use crate::{
    search::SearchQuery,
    selection::AttributeSelection,
    tree::{DirectoryTree, StaticEntry},
};

const MEMBERS: usize = 1_000;

fn account(domain: DomainId, name: &str, kind: AccountKind) -> Change {
    Change::PutAccount(Box::new(Account {
        display_name: name.into(),
        ..Account::new(AccountId(new_id()), domain, name, kind)
    }))
}

/// Creates many users and one group that contains them all.
async fn large_directory(folder: &std::path::Path) -> (Node, Directory) {
    let options = NodeOptions::standalone(NodeId(1), folder.join("log"));
    let node = Node::open(Environment::real(), options).await.unwrap();
    let options = DirectoryOptions { folder: folder.join("directory"), bootstrap: true };
    let directory = Directory::open(&node, options).await.unwrap();
    let id = DomainId(new_id());
    let mut changes = vec![Change::PutDomain(Domain {
        id,
        name: "example.test".into(),
        aliases: Vec::new(),
        primary: true,
        description: String::new(),
    })];
    let user = |number| account(id, &format!("user{number}"), AccountKind::User(User::default()));
    changes.extend((0..MEMBERS).map(user));
    let ids = changes.iter().filter_map(|change| match change {
        Change::PutAccount(account) => Some(account.id),
        _ => None,
    });
    let group = GroupInfo { members: ids.collect(), ..GroupInfo::default() };
    changes.push(account(id, "everybody", AccountKind::Group(group)));
    directory.change(Actor::System("test".into()), Change::All(changes)).await.unwrap();
    (node, directory)
}

fn request(filter: LdapFilter, attribute: &str) -> LdapSearchRequest {
    LdapSearchRequest {
        base: "ou=groups,dc=example,dc=test".into(),
        scope: LdapSearchScope::Subtree,
        aliases: LdapDerefAliases::Never,
        sizelimit: 0,
        timelimit: 0,
        typesonly: false,
        filter,
        attrs: vec![attribute.into()],
    }
}

fn substring(attribute: &str, text: String) -> LdapFilter {
    let pieces = LdapSubstringFilter { initial: None, any: vec![text], final_: None };
    LdapFilter::Substring(attribute.into(), pieces)
}

fn equal(attribute: &str, value: String) -> LdapFilter {
    LdapFilter::Equality(attribute.into(), value)
}

fn root() -> StaticEntry {
    StaticEntry { dn: String::new(), attributes: Vec::new() }
}

#[tokio::test]
async fn matched_values_cost_is_independent_of_item_count() {
    let folder = tempfile::tempdir().unwrap();
    let (_node, directory) = large_directory(folder.path()).await;
    let named = |number| equal("member", format!("uid=user{number},ou=people,dc=example,dc=test"));
    let of_login = |number| equal("memberUid", format!("USER{number}"));
    let of_class = |number| equal("objectClass", format!("class{number}"));
    let items: [(&str, &dyn Fn(usize) -> LdapFilter, _); 3] = [
        ("member", &named, (1, 64)),
        ("memberUid", &of_login, (1, 64)),
        ("member", &of_class, (0, 0)),
    ];
    for (attribute, item, want) in items {
        let show = |count: usize| {
            let tree = DirectoryTree::new(&directory);
            let request = request(LdapFilter::Present("cn".into()), attribute);
            let query = SearchQuery::new(&request, tree.clone(), root()).unwrap();
            let found = query.run(2, &|| false).entries;
            let wanted: Vec<LdapFilter> = (0..count).map(item).collect();
            let selection = AttributeSelection::new(&request, Some(&wanted), &tree);
            let before = tree.cost.used();
            let rendered =
                selection.render(&found.last().unwrap().view(), Default::default(), &tree);
            let values = rendered.attributes.first().map_or(0, |attribute| attribute.vals.len());
            (values, tree.cost.used() - before)
        };
        let ((one, cost), (many, same)) = (show(1), show(64));
        assert_eq!((one, many), want, "{attribute}");
        assert_eq!(cost, same, "{attribute}");
        assert!(cost < 6 * MEMBERS as u64, "{attribute}: {cost}");
    }
}

/// Each filter item builds the names of all group members, which would total 10 million without the
/// limit.
#[tokio::test]
async fn search_stops_at_the_cost_limit() {
    const LIMIT: u64 = 50_000;
    let folder = tempfile::tempdir().unwrap();
    let (_node, directory) = large_directory(folder.path()).await;
    let costly = |count| (0..count).map(|n| substring("memberUid", format!("x{n}"))).collect();
    let none_of = |costly| LdapFilter::Not(Box::new(LdapFilter::Or(costly)));
    // An entry that was not fully evaluated is not returned. In the last case only `ou=groups`,
    // which has no members, is found.
    for (what, filter, want) in [
        ("few", LdapFilter::Or(costly(5)), (Code::Success, 0)),
        ("many", LdapFilter::Or(costly(1_000)), (Code::AdminLimitExceeded, 0)),
        ("none of few", none_of(costly(5)), (Code::Success, 2)),
        ("none of many", none_of(costly(1_000)), (Code::AdminLimitExceeded, 1)),
    ] {
        let tree = DirectoryTree::new(&directory).with_max_cost(LIMIT);
        let query = SearchQuery::new(&request(filter, "cn"), tree.clone(), root()).unwrap();
        let found = query.run(10, &|| false);
        assert_eq!((found.code, found.entries.len()), want, "{what}");
        let max = LIMIT + 6 * MEMBERS as u64;
        assert!(tree.cost.used() <= max, "{what}: {}", tree.cost.used());
    }
}

/// Devices include these filter items in every search.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn constant_attributes_add_no_cost_per_entry() {
    let folder = tempfile::tempdir().unwrap();
    let (_node, directory) = large_directory(folder.path()).await;
    let cost = |filter: LdapFilter| {
        let tree = DirectoryTree::new(&directory);
        let root = StaticEntry { dn: String::new(), attributes: Vec::new() };
        let request = LdapSearchRequest { base: String::new(), ..request(filter, "cn") };
        let found =
            SearchQuery::new(&request, tree.clone(), root).unwrap().run(usize::MAX, &|| false);
        (found.entries.len(), tree.cost.used())
    };
    let equal = |name: &str, value: &str| LdapFilter::Equality(name.into(), value.into());
    let not = |filter| LdapFilter::Not(Box::new(filter));
    let title = || not(equal("title", "boss"));
    let (_, plain) = cost(LdapFilter::And(vec![equal("objectClass", "user"), title()]));
    let device = LdapFilter::And(vec![
        equal("objectCategory", "person"),
        equal("sAMAccountType", "805306368"),
        not(equal("userAccountControl", "514")),
        not(equal("msExchHideFromAddressLists", "TRUE")),
        not(LdapFilter::Present("pager".into())),
        title(),
    ]);
    assert_eq!(cost(device), (MEMBERS, plain));
}
