//! Evaluates a search against the tree. The code is synchronous but CPU-bound: it never waits for
//! I/O.

use std::sync::Arc;

use ldap3_proto::proto::{LdapResultCode, LdapSearchRequest, LdapSearchScope as Scope};
use posthouse_directory::{AccountEntry, AccountView, PersonQuery};

use crate::{
    compile::compile,
    dn::Dn,
    entry::{EntryView, TreeEntry, schema_entry},
    filter::CompiledFilter,
    index_terms::IndexTerms,
    tree::{DirectoryTree, OrgUnit, StaticEntry, TreeNode},
};

#[cfg(test)]
mod tests;

/// The number of entries between checks of the deadline.
pub(crate) const DEADLINE_CHECK_ENTRIES: usize = 32;
/// The deadline is also checked after this much cost, because some entries are large.
const DEADLINE_CHECK_COST: u64 = 10_000;

/// The maximum number of entries that a search may examine if it runs inline, that is, on the
/// current thread and without a permit.
const MAX_INLINE_ENTRIES: usize = 2_000;

/// The diagnostic message for an unknown search base. It tells the administrator of a device that
/// is still configured for another directory which base to use.
const NO_SUCH_BASE_MESSAGE: &str = "no such entry: use an empty search base to search all entries";

/// The result code and message with which a search is rejected.
#[derive(Debug, PartialEq)]
pub(crate) struct SearchError(pub(crate) LdapResultCode, pub(crate) &'static str);

/// A search with its base resolved and its filter compiled.
pub(crate) struct SearchQuery {
    node: TreeNode,
    scope: Scope,
    filter: CompiledFilter,
    tree: DirectoryTree,
    root: StaticEntry,
}

/// The matching entries and the result code: success, sizeLimitExceeded, timeLimitExceeded or
/// adminLimitExceeded.
pub(crate) struct SearchResult {
    pub(crate) entries: Vec<TreeEntry>,
    pub(crate) code: LdapResultCode,
}

impl SearchQuery {
    /// Resolves the base and compiles the filter. `root` is the root DSE.
    pub(crate) fn new(
        request: &LdapSearchRequest,
        tree: DirectoryTree,
        root: StaticEntry,
    ) -> Result<Self, SearchError> {
        let base = Dn::parse(&request.base).ok_or(SearchError(
            LdapResultCode::InvalidDNSyntax,
            "the search base is not a valid DN",
        ))?;
        let node = tree
            .resolve(&base)
            .ok_or(SearchError(LdapResultCode::NoSuchObject, NO_SUCH_BASE_MESSAGE))?;
        let filter = compile(&request.filter, &tree).ok_or(SearchError(
            LdapResultCode::AdminLimitExceeded,
            "the filter has too many items",
        ))?;
        Ok(Self { node, scope: request.scope.clone(), filter, tree, root })
    }

    /// Returns whether the search completes in microseconds, because it examines few entries with a
    /// cheap filter.
    pub(crate) fn can_run_inline(&self) -> bool {
        let is_small = |query| self.tree.directory.search_cost(&query) <= MAX_INLINE_ENTRIES;
        self.filter.is_cheap()
            && self.personal_contacts().len() <= MAX_INLINE_ENTRIES
            && self.candidates().is_none_or(is_small)
    }

    /// Returns the index query for the candidate accounts, or `None` if no account can match.
    fn candidates(&self) -> Option<PersonQuery> {
        let mut query = PersonQuery::default();
        match self.filter.index_terms() {
            Some(IndexTerms::Texts(texts)) => query.contains_any = texts,
            Some(IndexTerms::Addresses(addresses)) => query.addresses = addresses,
            Some(IndexTerms::Account(id)) => query.account = Some(id),
            Some(IndexTerms::NoMatch) => return None,
            None => {}
        }
        Some(query)
    }

    /// Runs the search and returns at most `limit` entries. It stops early when `should_stop`
    /// returns true or the cost limit is reached.
    pub(crate) fn run(&self, limit: usize, should_stop: &dyn Fn() -> bool) -> SearchResult {
        let result = self.scan(limit, should_stop);
        let exhausted = self.tree.cost.is_exhausted();
        let code = if exhausted { LdapResultCode::AdminLimitExceeded } else { result.code };
        SearchResult { code, ..result }
    }

    fn scan(&self, limit: usize, should_stop: &dyn Fn() -> bool) -> SearchResult {
        let mut result = SearchResult { entries: Vec::new(), code: LdapResultCode::Success };
        for fixed in self.static_entries() {
            let entry = TreeEntry::Static(Arc::new(fixed));
            if !self.visit(&entry.view(), || entry.clone(), limit, &mut result) {
                return result;
            }
        }
        if let TreeNode::Leaf(entry) = &self.node {
            if matches!(self.scope, Scope::Base | Scope::Subtree) {
                let view = EntryView::Account(entry.view());
                self.visit(&view, || TreeEntry::Account(entry.clone()), limit, &mut result);
            }
            return result;
        }
        for (seen, entry) in self.personal_contacts().iter().enumerate() {
            if seen % DEADLINE_CHECK_ENTRIES == DEADLINE_CHECK_ENTRIES - 1
                && (self.tree.cost.is_exhausted() || should_stop())
            {
                result.code = LdapResultCode::TimeLimitExceeded;
                return result;
            }
            let copy = || TreeEntry::Account(entry.clone());
            if !self.visit(&EntryView::Account(entry.view()), copy, limit, &mut result) {
                return result;
            }
        }
        let Some(scope) = self.account_scope() else { return result };
        let Some(query) = self.candidates() else { return result };
        let cost = &self.tree.cost;
        let (mut seen, mut last_check) = (0, cost.used());
        self.tree.directory.search_people(&query, &mut |entry, account| {
            seen += 1;
            if seen % DEADLINE_CHECK_ENTRIES == 0 || cost.used() - last_check > DEADLINE_CHECK_COST
            {
                last_check = cost.used();
                if cost.is_exhausted() || should_stop() {
                    result.code = LdapResultCode::TimeLimitExceeded;
                    return false;
                }
            }
            let copy = || TreeEntry::Account(entry.clone());
            let in_scope = scope.contains(&account) && self.tree.is_visible(&account);
            !in_scope || self.visit(&EntryView::Account(account), copy, limit, &mut result)
        });
        result
    }

    /// Returns whether an entry matches. Undefined counts as no match.
    pub(crate) fn matches(&self, entry: &EntryView<'_>) -> bool {
        self.filter.matches(entry, &self.tree) == Some(true)
    }

    /// Adds the entry to the result if it matches. Returns `false` if the search must stop.
    fn visit(
        &self,
        view: &EntryView<'_>,
        entry: impl FnOnce() -> TreeEntry,
        limit: usize,
        result: &mut SearchResult,
    ) -> bool {
        if !self.matches(view) {
            return true;
        }
        if result.entries.len() >= limit {
            result.code = LdapResultCode::SizeLimitExceeded;
            return false;
        }
        result.entries.push(entry());
        true
    }

    /// Returns the entries in scope that are not accounts.
    fn static_entries(&self) -> Vec<StaticEntry> {
        let tree = &self.tree;
        let units = || OrgUnit::ALL.iter().map(|unit| tree.unit_entry(*unit)).collect::<Vec<_>>();
        let with_units = || [vec![tree.base_entry()], units()].concat();
        match (&self.node, &self.scope) {
            (TreeNode::RootDse, Scope::Base) => vec![self.root.clone()],
            (TreeNode::RootDse, Scope::OneLevel) | (TreeNode::Base, Scope::Base) => {
                vec![tree.base_entry()]
            }
            (TreeNode::RootDse, Scope::Subtree | Scope::Children)
            | (TreeNode::Base, Scope::Subtree) => with_units(),
            (TreeNode::Base, Scope::OneLevel | Scope::Children) => units(),
            (TreeNode::Unit(unit), Scope::Base | Scope::Subtree) => vec![tree.unit_entry(*unit)],
            (TreeNode::Schema, Scope::Base | Scope::Subtree) => vec![schema_entry()],
            (TreeNode::Virtual(folder), Scope::Base) => vec![folder.entry.clone()],
            (
                TreeNode::Unit(_) | TreeNode::Schema | TreeNode::Virtual(_) | TreeNode::Leaf(_),
                _,
            ) => Vec::new(),
        }
    }

    /// Returns the bound user's personal contacts that are in scope.
    fn personal_contacts(&self) -> &[AccountEntry] {
        match (&self.node, &self.scope) {
            (TreeNode::RootDse, Scope::Subtree | Scope::Children) => self.tree.personal_contacts(),
            (TreeNode::Virtual(folder), scope)
                if folder.books.is_some() && *scope != Scope::Base =>
            {
                self.tree.personal_contacts()
            }
            _ => &[],
        }
    }

    /// Returns which accounts are in scope, or `None` if none are.
    fn account_scope(&self) -> Option<AccountScope> {
        match (&self.node, &self.scope) {
            (_, Scope::Base) | (TreeNode::RootDse | TreeNode::Base, Scope::OneLevel) => None,
            (TreeNode::Schema | TreeNode::Leaf(_), _) => None,
            (TreeNode::Virtual(folder), _) => folder.shows_directory.then_some(AccountScope(None)),
            (TreeNode::RootDse | TreeNode::Base, _) => Some(AccountScope(None)),
            (TreeNode::Unit(unit), _) => Some(AccountScope(Some(*unit))),
        }
    }
}

/// One organisational unit, or the whole tree.
struct AccountScope(Option<OrgUnit>);

impl AccountScope {
    fn contains(&self, account: &AccountView<'_>) -> bool {
        self.0.is_none_or(|unit| unit == OrgUnit::for_account(&account.kind))
    }
}
