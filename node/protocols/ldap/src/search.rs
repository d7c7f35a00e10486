//! Evaluates a search against the tree. The code is synchronous but CPU-bound: it never waits for
//! I/O.

use std::sync::Arc;

use ldap3_proto::proto::{LdapResultCode, LdapSearchRequest, LdapSearchScope as Scope};
use posthouse_directory::{AccountView, PersonEntry, PersonQuery};

use crate::{
    compile::{Filter, compile},
    dn::Dn,
    needles::Needles,
    tree::{Entry, Fixed, Node, Shown, Tree, Unit, schema_entry},
};

#[cfg(test)]
mod tests;

/// The number of entries between checks of the deadline.
pub(crate) const STRIDE: usize = 32;
/// The deadline is also checked after this much cost, because some entries are large.
const MANY: u64 = 10_000;

/// The maximum number of entries that an inline search examines.
const FEW: usize = 2_000;

/// The diagnostic message for an unknown base. It appears in the log of a device that was
/// configured for another directory.
const NO_BASE: &str = "there is no such entry: an empty search base finds everybody";

/// The result code and message with which a search is rejected.
#[derive(Debug, PartialEq)]
pub(crate) struct Refusal(pub(crate) LdapResultCode, pub(crate) &'static str);

/// A search with its base resolved and its filter compiled.
pub(crate) struct Query {
    node: Node,
    scope: Scope,
    filter: Filter,
    tree: Tree,
    root: Fixed,
}

/// The matching entries and the result code: success, sizeLimitExceeded, timeLimitExceeded or
/// adminLimitExceeded.
pub(crate) struct Found {
    pub(crate) entries: Vec<Entry>,
    pub(crate) code: LdapResultCode,
}

impl Query {
    /// Resolves the base and compiles the filter. `root` is the root DSE.
    pub(crate) fn new(
        request: &LdapSearchRequest,
        tree: Tree,
        root: Fixed,
    ) -> Result<Self, Refusal> {
        let base = Dn::parse(&request.base)
            .ok_or(Refusal(LdapResultCode::InvalidDNSyntax, "the base is not a name"))?;
        let node = tree.node(&base).ok_or(Refusal(LdapResultCode::NoSuchObject, NO_BASE))?;
        let filter = compile(&request.filter, &tree)
            .ok_or(Refusal(LdapResultCode::AdminLimitExceeded, "the filter has too many items"))?;
        Ok(Self { node, scope: request.scope.clone(), filter, tree, root })
    }

    /// Returns whether the search completes in microseconds, because it examines few entries with a
    /// cheap filter.
    pub(crate) fn is_quick(&self) -> bool {
        let few = |query| self.tree.directory.effort(&query) <= FEW;
        self.filter.is_light() && self.own().len() <= FEW && self.candidates().is_none_or(few)
    }

    /// Returns the index query for the candidate accounts, or `None` if no account can match.
    fn candidates(&self) -> Option<PersonQuery> {
        let mut query = PersonQuery::default();
        match self.filter.needles() {
            Some(Needles::Texts(texts)) => query.contains_any = texts,
            Some(Needles::Addresses(addresses)) => query.addresses = addresses,
            Some(Needles::Account(id)) => query.account = Some(id),
            Some(Needles::Nobody) => return None,
            None => {}
        }
        Some(query)
    }

    /// Runs the search and returns at most `limit` entries. It stops early when `should_stop`
    /// returns true or the cost limit is reached.
    pub(crate) fn run(&self, limit: usize, late: &dyn Fn() -> bool) -> Found {
        let found = self.look(limit, late);
        let spent = self.tree.steps.is_spent();
        let code = if spent { LdapResultCode::AdminLimitExceeded } else { found.code };
        Found { code, ..found }
    }

    fn look(&self, limit: usize, late: &dyn Fn() -> bool) -> Found {
        let mut found = Found { entries: Vec::new(), code: LdapResultCode::Success };
        for fixed in self.fixed() {
            let entry = Entry::Fixed(Arc::new(fixed));
            if !self.visit(&entry.shown(), || entry.clone(), limit, &mut found) {
                return found;
            }
        }
        if let Node::Leaf(entry) = &self.node {
            if matches!(self.scope, Scope::Base | Scope::Subtree) {
                let shown = Shown::Person(entry.view());
                self.visit(&shown, || Entry::Person(entry.clone()), limit, &mut found);
            }
            return found;
        }
        for (seen, entry) in self.own().iter().enumerate() {
            if seen % STRIDE == STRIDE - 1 && (self.tree.steps.is_spent() || late()) {
                found.code = LdapResultCode::TimeLimitExceeded;
                return found;
            }
            let copy = || Entry::Person(entry.clone());
            if !self.visit(&Shown::Person(entry.view()), copy, limit, &mut found) {
                return found;
            }
        }
        let Some(within) = self.people() else { return found };
        let Some(query) = self.candidates() else { return found };
        let steps = &self.tree.steps;
        let (mut seen, mut looked) = (0, steps.taken());
        self.tree.directory.people(&query, &mut |entry, account| {
            seen += 1;
            if seen % STRIDE == 0 || steps.taken() - looked > MANY {
                looked = steps.taken();
                if steps.is_spent() || late() {
                    found.code = LdapResultCode::TimeLimitExceeded;
                    return false;
                }
            }
            let copy = || Entry::Person(entry.clone());
            let in_scope = within.has(&account) && self.tree.shows(&account);
            !in_scope || self.visit(&Shown::Person(account), copy, limit, &mut found)
        });
        found
    }

    /// Returns whether an entry matches. Undefined counts as no match.
    pub(crate) fn matches(&self, entry: &Shown<'_>) -> bool {
        self.filter.matches(entry, &self.tree) == Some(true)
    }

    /// Adds the entry to the result if it matches. Returns `false` if the search must stop.
    fn visit(
        &self,
        shown: &Shown<'_>,
        entry: impl FnOnce() -> Entry,
        limit: usize,
        found: &mut Found,
    ) -> bool {
        if !self.matches(shown) {
            return true;
        }
        if found.entries.len() >= limit {
            found.code = LdapResultCode::SizeLimitExceeded;
            return false;
        }
        found.entries.push(entry());
        true
    }

    /// Returns the entries in scope that are not accounts.
    fn fixed(&self) -> Vec<Fixed> {
        let tree = &self.tree;
        let units = || Unit::ALL.iter().map(|unit| tree.unit(*unit)).collect::<Vec<_>>();
        let with_units = || [vec![tree.base_entry()], units()].concat();
        match (&self.node, &self.scope) {
            (Node::Root, Scope::Base) => vec![self.root.clone()],
            (Node::Root, Scope::OneLevel) | (Node::Base, Scope::Base) => vec![tree.base_entry()],
            (Node::Root, Scope::Subtree | Scope::Children) | (Node::Base, Scope::Subtree) => {
                with_units()
            }
            (Node::Base, Scope::OneLevel | Scope::Children) => units(),
            (Node::Unit(unit), Scope::Base | Scope::Subtree) => vec![tree.unit(*unit)],
            (Node::Schema, Scope::Base | Scope::Subtree) => vec![schema_entry()],
            (Node::Folder(folder), Scope::Base) => vec![folder.entry.clone()],
            (Node::Unit(_) | Node::Schema | Node::Folder(_) | Node::Leaf(_), _) => Vec::new(),
        }
    }

    /// Returns the bound user's personal contacts that are in scope.
    fn own(&self) -> &[PersonEntry] {
        match (&self.node, &self.scope) {
            (Node::Root, Scope::Subtree | Scope::Children) => self.tree.own(),
            (Node::Folder(folder), scope) if folder.own && *scope != Scope::Base => self.tree.own(),
            _ => &[],
        }
    }

    /// Returns which accounts are in scope, or `None` if none are.
    fn people(&self) -> Option<Within> {
        match (&self.node, &self.scope) {
            (_, Scope::Base) | (Node::Root | Node::Base, Scope::OneLevel) => None,
            (Node::Schema | Node::Leaf(_), _) => None,
            (Node::Folder(folder), _) => folder.everybody.then_some(Within(None)),
            (Node::Root | Node::Base, _) => Some(Within(None)),
            (Node::Unit(unit), _) => Some(Within(Some(*unit))),
        }
    }
}

/// One organisational unit, or the whole tree.
struct Within(Option<Unit>);

impl Within {
    fn has(&self, account: &AccountView<'_>) -> bool {
        self.0.is_none_or(|unit| unit == Unit::of(&account.kind))
    }
}
