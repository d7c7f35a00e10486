//! Splices the changes to query results into earlier results, as RFC 8620 §5.6 describes.

use rand::{RngExt, SeedableRng, rngs::StdRng};

use super::{queries::filters_and_sorts, random_user::RandomUser, *};

/// A client's copy of a query result.
struct ClientResult {
    scope: FolderScope,
    query: EmailQuery,
    state: u64,
    ids: Vec<EmailId>,
}

impl ClientResult {
    fn fetch(bench: &TestBench, scope: FolderScope, query: EmailQuery) -> Self {
        let result = bench.list(&scope, query.clone()).unwrap();
        let ids = result.ids.into_iter().map(|(id, _)| id).collect();
        Self { scope, query, state: bench.state().state, ids }
    }

    /// Applies the changes, compares the outcome with a new query, and returns the number of
    /// changes.
    fn update(&mut self, bench: &TestBench) -> usize {
        let (query, since) = (Box::new(self.query.clone()), self.state);
        let request = EmailRequest::QueryChanges { query, since, up_to: None };
        let response = bench.read_emails(&self.scope, request).unwrap();
        let EmailResponse::QueryChanges(changes) = &response.value else { panic!("{response:?}") };
        self.state = response.state;
        self.ids.retain(|id| !changes.removed.contains(id));
        for &(id, position) in &changes.added {
            self.ids.insert(position as usize, id);
        }
        let current = Self::fetch(bench, self.scope.clone(), self.query.clone());
        assert_eq!(self.ids, current.ids, "{:?} {changes:?}", self.query);
        assert_eq!(changes.total, Some(current.ids.len() as u64));
        changes.removed.len() + changes.added.len()
    }
}

#[test]
fn spliced_query_changes_equal_a_new_query() {
    for seed in 0..4 {
        let mut bench = TestBench::with_ada();
        let mut user = RandomUser::new(seed, &mut bench);
        bench.assign_email_ids();
        let shared = ["INBOX", "Archive"].map(|name| bench.folder(ADA, name).id);
        let mut clients = Vec::new();
        let immutable = (EmailFilter::MinSize(63), Vec::new());
        for (filter, sort) in filters_and_sorts(shared[0]).into_iter().chain([immutable]) {
            for collapse in [false, true] {
                for scope in [FolderScope::All, FolderScope::Only(shared.to_vec())] {
                    let wanted =
                        EmailQuery { sort: sort.clone(), collapse, ..query(filter.clone()) };
                    clients.push(ClientResult::fetch(&bench, scope, wanted));
                }
            }
        }
        let (mut random, mut change_count) = (StdRng::seed_from_u64(seed), 0);
        for round in 0..24 {
            (0..=round % 8).for_each(|_| user.step(&mut bench));
            bench.assign_email_ids();
            // A restart discards the cached results, as a failover does.
            if round == 15 {
                bench = bench.restart();
            }
            for client in clients.iter_mut().filter(|_| random.random::<bool>()) {
                change_count += client.update(&bench);
                assert_eq!(client.update(&bench), 0);
            }
        }
        assert!(change_count > 100, "{change_count}");
    }
}
