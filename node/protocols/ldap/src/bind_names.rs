//! Resolves bind names other than addresses: DNs in the tree, and the forms that devices configured
//! for Active Directory use.

use posthouse_directory::Directory;

use crate::{
    dn::Dn,
    tree::{DirectoryTree, unambiguous_login},
};

/// Converts a client's bind name to the login name to authenticate. A name that does not resolve is
/// returned unchanged, so that the authenticator rejects it in the same time as any other unknown
/// name.
pub(crate) fn resolve_bind_name(name: &str, tree: &DirectoryTree) -> String {
    let resolved = match name.split_once('\\') {
        _ if name.contains('=') => Dn::parse(name).and_then(|name| tree.login_for_dn(&name)),
        Some((domain, user)) => resolve_down_level_name(domain, user, &tree.directory),
        None => None,
    };
    resolved.unwrap_or_else(|| name.to_owned())
}

/// Resolves a down-level logon name such as `EXAMPLE\anna`, where the prefix is a domain name or
/// its first label. Returns `None` if a user who is synchronised from an external directory has
/// exactly this login name, because the name then needs no conversion.
fn resolve_down_level_name(domain: &str, user: &str, directory: &Directory) -> Option<String> {
    // A name that also selects a shared mailbox, such as `EXAMPLE\anna\info`, is left to the
    // authenticator.
    if user.contains('\\') || directory.user_by_login(&format!("{domain}\\{user}")).is_some() {
        return None;
    }
    let domains = directory.domains();
    let matches_domain = |name: &str| name.eq_ignore_ascii_case(domain);
    let by_name = domains.iter().find(|own| matches_domain(&own.name));
    let by_label =
        || domains.iter().find(|own| own.name.split('.').next().is_some_and(matches_domain));
    let domain = &by_name.or_else(by_label)?.name;
    match directory.user_by_name(user, domain) {
        Some(account) => unambiguous_login(directory, &account),
        None => Some(format!("{user}@{domain}")),
    }
}

#[cfg(test)]
mod tests {
    use posthouse_cluster::{Environment, Node, NodeId, NodeOptions};
    use posthouse_directory::{
        Account, AccountId, AccountKind, AccountOrigin, Actor, Change, DirectoryOptions, Domain,
        DomainId, SourceId, SourceKind, SourceSpec, SyncBatch, User, new_id,
    };

    use super::*;

    /// The source assigns `mueller@example.test` to a user other than `mueller`.
    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn bind_dn_resolves_to_its_entry_not_the_address_owner() {
        let folder = tempfile::tempdir().unwrap();
        let options = NodeOptions::standalone(NodeId(1), folder.path().join("log"));
        let node = Node::open(Environment::real(), options).await.unwrap();
        let options = DirectoryOptions { folder: folder.path().join("directory"), bootstrap: true };
        let directory = Directory::open(&node, options).await.unwrap();
        let domain = Domain {
            id: DomainId(new_id()),
            name: "example.test".into(),
            aliases: Vec::new(),
            primary: true,
            description: String::new(),
        };
        let source = SourceSpec {
            directory_domain: "ad.example.test".into(),
            bind_name: "reader".into(),
            ..SourceSpec::new(SourceId(new_id()), domain.id, "ad", SourceKind::ActiveDirectory)
        };
        let person = |name: &str, address: &str, key: u8| Account {
            display_name: name.into(),
            addresses: vec![address.into()],
            origin: AccountOrigin::Mapped {
                source: source.id,
                key: vec![key; 16],
                dn: format!("CN={name}"),
            },
            ..Account::new(AccountId(new_id()), domain.id, name, AccountKind::User(User::default()))
        };
        let (hans, petra) =
            (person("mueller", "hans.mueller", 1), person("mueller2", "mueller", 2));
        let ids = [hans.id, petra.id];
        let batch = SyncBatch {
            source: source.id,
            upserts: vec![hans, petra],
            disables: Vec::new(),
            watermark: None,
            problem: None,
        };
        for change in [
            Change::PutDomain(domain),
            Change::PutSource(Box::new(source)),
            Change::Sync(Box::new(batch)),
        ] {
            directory.change(Actor::System("test".into()), change).await.unwrap();
        }
        let tree = DirectoryTree::new(&directory);
        for (name, who) in [
            ("uid=mueller,ou=people,dc=example,dc=test", 0),
            ("CN=mueller,CN=Users,DC=example,DC=test", 0),
            ("uid=mueller@example.test,ou=people,dc=example,dc=test", 0),
            ("EXAMPLE\\mueller", 0),
            ("uid=mueller2,ou=people,dc=example,dc=test", 1),
            ("mueller@example.test", 1),
        ] {
            let found =
                directory.user_by_login(&resolve_bind_name(name, &tree)).map(|account| account.id);
            assert_eq!(found, Some(ids[who]), "{name}");
        }
        for (id, name) in
            ids.into_iter().zip(["hans.mueller@example.test", "mueller2@example.test"])
        {
            let entry = directory.entry(id).unwrap();
            assert_eq!(tree.user_principal_name(&entry.view()), name);
        }
        // A shared mailbox suffix is left to the authenticator.
        assert_eq!(resolve_bind_name("EXAMPLE\\mueller\\info", &tree), "EXAMPLE\\mueller\\info");
    }
}
