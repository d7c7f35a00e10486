//! Measures hostile searches in cost units, because elapsed time would depend on the machine.

use ldap3_proto::proto::{
    LdapDerefAliases, LdapFilter, LdapResultCode as Code, LdapSearchRequest, LdapSearchScope,
    LdapSubstringFilter,
};
use posthouse_cluster::{Environment, Node, NodeId, NodeOptions, Timestamp};
use posthouse_directory::{
    Account, AccountId, Actor, Change, Directory, DirectoryOptions, Domain, DomainId, GroupInfo,
    Kind, Origin, State, User, fresh_id,
};

use crate::{
    search::Query,
    selection::Selection,
    tree::{Fixed, Tree},
};

const MEMBERS: usize = 1_000;

fn account(domain: DomainId, name: &str, kind: Kind) -> Change {
    Change::PutAccount(Box::new(Account {
        id: AccountId(fresh_id()),
        domain,
        name: name.into(),
        display_name: name.into(),
        addresses: Vec::new(),
        origin: Origin::Local,
        state: State::Enabled,
        published: true,
        description: String::new(),
        kind,
        created: Timestamp(0),
        changed: Timestamp(0),
    }))
}

/// Creates many users and one group that contains them all.
async fn crowd(folder: &std::path::Path) -> (Node, Directory) {
    let options = NodeOptions::alone(NodeId(1), folder.join("log"));
    let node = Node::open(Environment::real(), options).await.unwrap();
    let options = DirectoryOptions { folder: folder.join("directory"), bootstrap: true };
    let directory = Directory::open(&node, options).await.unwrap();
    let id = DomainId(fresh_id());
    let mut changes = vec![Change::PutDomain(Domain {
        id,
        name: "example.test".into(),
        aliases: Vec::new(),
        primary: true,
        description: String::new(),
    })];
    let user = |number| account(id, &format!("user{number}"), Kind::User(User::default()));
    changes.extend((0..MEMBERS).map(user));
    let ids = changes.iter().filter_map(|change| match change {
        Change::PutAccount(account) => Some(account.id),
        _ => None,
    });
    let group = GroupInfo { members: ids.collect(), ..GroupInfo::default() };
    changes.push(account(id, "everybody", Kind::Group(group)));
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

fn part_of(attribute: &str, text: String) -> LdapFilter {
    let pieces = LdapSubstringFilter { initial: None, any: vec![text], final_: None };
    LdapFilter::Substring(attribute.into(), pieces)
}

fn equal(attribute: &str, value: String) -> LdapFilter {
    LdapFilter::Equality(attribute.into(), value)
}

fn root() -> Fixed {
    Fixed { dn: String::new(), attributes: Vec::new() }
}

#[tokio::test]
async fn each_value_is_looked_at_once_however_many_are_asked_for() {
    let folder = tempfile::tempdir().unwrap();
    let (_node, directory) = crowd(folder.path()).await;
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
            let tree = Tree::new(&directory);
            let request = request(LdapFilter::Present("cn".into()), attribute);
            let query = Query::new(&request, tree.clone(), root()).unwrap();
            let found = query.run(2, &|| false).entries;
            let wanted: Vec<LdapFilter> = (0..count).map(item).collect();
            let selection = Selection::new(&request, Some(&wanted), &tree);
            let before = tree.steps.taken();
            let shown = selection.render(&found.last().unwrap().shown(), None, &tree);
            let values = shown.attributes.first().map_or(0, |attribute| attribute.vals.len());
            (values, tree.steps.taken() - before)
        };
        let ((one, steps), (many, same)) = (show(1), show(64));
        assert_eq!((one, many), want, "{attribute}");
        assert_eq!(steps, same, "{attribute}");
        assert!(steps < 6 * MEMBERS as u64, "{attribute}: {steps}");
    }
}

/// Each filter item builds the names of all group members, which would total 10 million without the
/// limit.
#[tokio::test]
async fn a_search_ends_with_its_last_step() {
    const LIMIT: u64 = 50_000;
    let folder = tempfile::tempdir().unwrap();
    let (_node, directory) = crowd(folder.path()).await;
    let costly = |count| (0..count).map(|n| part_of("memberUid", format!("x{n}"))).collect();
    let none_of = |costly| LdapFilter::Not(Box::new(LdapFilter::Or(costly)));
    // An entry that was not fully evaluated is not returned. In the last case only `ou=groups`,
    // which has no members, is found.
    for (what, filter, want) in [
        ("few", LdapFilter::Or(costly(5)), (Code::Success, 0)),
        ("many", LdapFilter::Or(costly(1_000)), (Code::AdminLimitExceeded, 0)),
        ("none of few", none_of(costly(5)), (Code::Success, 2)),
        ("none of many", none_of(costly(1_000)), (Code::AdminLimitExceeded, 1)),
    ] {
        let tree = Tree::new(&directory).within(LIMIT);
        let query = Query::new(&request(filter, "cn"), tree.clone(), root()).unwrap();
        let found = query.run(10, &|| false);
        assert_eq!((found.code, found.entries.len()), want, "{what}");
        let most = LIMIT + 6 * MEMBERS as u64;
        assert!(tree.steps.taken() <= most, "{what}: {}", tree.steps.taken());
    }
}

/// Devices include these filter items in every search.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_is_the_same_for_all_users_costs_nothing_for_each() {
    let folder = tempfile::tempdir().unwrap();
    let (_node, directory) = crowd(folder.path()).await;
    let cost = |filter: LdapFilter| {
        let tree = Tree::new(&directory);
        let root = Fixed { dn: String::new(), attributes: Vec::new() };
        let request = LdapSearchRequest { base: String::new(), ..request(filter, "cn") };
        let found = Query::new(&request, tree.clone(), root).unwrap().run(usize::MAX, &|| false);
        (found.entries.len(), tree.steps.taken())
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
        not(LdapFilter::Present("ipPhone".into())),
        title(),
    ]);
    assert_eq!(cost(device), (MEMBERS, plain));
}
