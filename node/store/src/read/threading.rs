//! Implements THREAD (RFC 5256 §3). Whatever the references claim, the work grows only with the
//! number of messages and references: links are only added, each is tried once, and loops are
//! detected without traversing them.

use std::collections::HashMap;

use super::references::HASH_LEN;
use crate::{ThreadAlgorithm, Uid};

/// The data of one message that threading needs.
pub(crate) struct ThreadInput<'a> {
    pub uid: Uid,
    /// The sent date in seconds.
    pub sent: i64,
    /// The base subject.
    pub subject: &'a str,
    /// Whether the subject marks a reply or forward.
    pub is_reply: bool,
    /// See [`super::references::reference_hashes`].
    pub references: &'a [u8],
}

/// The index of a message, or of a dummy for a missing message.
type Node = usize;
const NONE: Node = usize::MAX;

/// Returns the messages in thread order with their depths. UID 0 stands for a dummy parent.
pub(crate) fn threads(messages: &[ThreadInput<'_>], algorithm: ThreadAlgorithm) -> Vec<(Uid, u32)> {
    let forest = match algorithm {
        ThreadAlgorithm::OrderedSubject => by_subject(messages),
        ThreadAlgorithm::References => {
            let mut forest = ParentLinks::build(messages).prune(messages);
            forest.merge_subjects();
            forest
        }
    };
    forest.flatten()
}

/// The parent of each message, with dummy nodes for messages that are only referenced.
struct ParentLinks {
    parent: Vec<Node>,
    /// A union-find pointer towards the root of the tree, which lookups compress.
    up: Vec<Node>,
}

impl ParentLinks {
    /// Links messages by their references (step 1 of REFERENCES). Each message's own parent is
    /// linked first, followed by the links that other messages' references imply.
    fn build(messages: &[ThreadInput<'_>]) -> Self {
        let nodes: Vec<Node> = (0..messages.len()).collect();
        let mut links = Self { parent: vec![NONE; nodes.len()], up: nodes };
        let mut nodes_by_id: HashMap<[u8; HASH_LEN], Node> = HashMap::with_capacity(messages.len());
        for (node, message) in messages.iter().enumerate() {
            let own = message.references.first_chunk().copied().filter(|own| *own != [0; HASH_LEN]);
            // If two messages have the same id, the first one keeps it.
            if let Some(own) = own {
                nodes_by_id.entry(own).or_insert(node);
            }
        }
        let mut referenced: Vec<Node> = Vec::new();
        let mut ends = Vec::with_capacity(messages.len());
        for message in messages {
            let references = message.references.get(HASH_LEN..).unwrap_or_default();
            for id in references.as_chunks::<HASH_LEN>().0 {
                referenced.push(*nodes_by_id.entry(*id).or_insert_with(|| links.add()));
            }
            ends.push(referenced.len());
        }
        for (node, end) in ends.iter().enumerate() {
            let start =
                node.checked_sub(1).and_then(|before| ends.get(before)).copied().unwrap_or(0);
            if let Some(parent) = referenced.get(start..*end).and_then(<[Node]>::last) {
                links.link(*parent, node);
            }
        }
        let mut start = 0;
        for end in ends {
            for pair in referenced.get(start..end).unwrap_or_default().windows(2) {
                if let [parent, child] = pair {
                    links.link(*parent, *child);
                }
            }
            start = end;
        }
        links
    }

    fn add(&mut self) -> Node {
        self.parent.push(NONE);
        self.up.push(self.up.len());
        self.up.len() - 1
    }

    /// Links two nodes, unless the child already has a parent or the link would create a loop.
    fn link(&mut self, parent: Node, child: Node) {
        if self.parent[child] == NONE && self.root(parent) != child {
            self.parent[child] = parent;
            self.up[child] = parent;
        }
    }

    fn root(&mut self, mut node: Node) -> Node {
        while self.up[node] != node {
            self.up[node] = self.up[self.up[node]];
            node = self.up[node];
        }
        node
    }

    /// Performs step 3: removes dummies, except for those that are a common parent at the root.
    fn prune<'a>(mut self, messages: &'a [ThreadInput<'a>]) -> Forest<'a> {
        let mut forest = Forest::new(messages);
        let mut dummies: HashMap<Node, Vec<Node>> = HashMap::new();
        let mut path = Vec::new();
        for node in 0..messages.len() {
            let mut above = self.parent[node];
            while above != NONE && above >= messages.len() && self.parent[above] != NONE {
                path.push(above);
                above = self.parent[above];
            }
            for passed in path.drain(..) {
                self.parent[passed] = above;
            }
            match above {
                NONE => forest.roots.push(node),
                above if above < messages.len() => forest.children[above].push(node),
                dummy => dummies.entry(dummy).or_default().push(node),
            }
        }
        for children in dummies.into_values() {
            match children.as_slice() {
                [only] => forest.roots.push(*only),
                _ => {
                    let dummy = forest.dummy(children);
                    forest.roots.push(dummy);
                }
            }
        }
        forest
    }
}

/// The threads while they are being merged and sorted.
struct Forest<'a> {
    messages: &'a [ThreadInput<'a>],
    /// The children of each node. Nodes beyond the messages are dummies.
    children: Vec<Vec<Node>>,
    roots: Vec<Node>,
}

impl<'a> Forest<'a> {
    fn new(messages: &'a [ThreadInput<'a>]) -> Self {
        Self { messages, children: vec![Vec::new(); messages.len()], roots: Vec::new() }
    }

    fn dummy(&mut self, children: Vec<Node>) -> Node {
        self.children.push(children);
        self.children.len() - 1
    }

    fn is_dummy(&self, node: Node) -> bool {
        node >= self.messages.len()
    }

    /// Returns the message of a node, or the first child of a dummy.
    fn first(&self, node: Node) -> Option<&'a ThreadInput<'a>> {
        self.messages.get(node).or_else(|| {
            let children = self.children.get(node)?.iter();
            children.filter_map(|child| self.messages.get(*child)).min_by_key(|child| order(child))
        })
    }

    fn sort_roots(&mut self) {
        let mut roots: Vec<_> =
            self.roots.iter().map(|node| (self.first(*node).map(order), *node)).collect();
        roots.sort_unstable();
        self.roots = roots.into_iter().map(|(_, node)| node).collect();
    }

    /// Returns the base subject of a thread, unless it is empty.
    fn subject(&self, node: Node) -> Option<&'a str> {
        self.first(node).map(|first| first.subject).filter(|subject| !subject.is_empty())
    }

    fn is_reply(&self, node: Node) -> bool {
        self.messages.get(node).is_some_and(|message| message.is_reply)
    }

    /// Sorts the threads and merges those with the same base subject (steps 4 and 5 of REFERENCES).
    fn merge_subjects(&mut self) {
        self.sort_roots();
        let roots = std::mem::take(&mut self.roots);
        let subjects: Vec<_> = roots.iter().map(|node| self.subject(*node)).collect();
        let mut table: HashMap<&'a str, Node> = HashMap::new();
        for (node, subject) in roots.iter().zip(&subjects) {
            let Some(subject) = subject else { continue };
            let kept = *table.entry(subject).or_insert(*node);
            let is_first = self.is_reply(kept) && !self.is_reply(*node);
            if !self.is_dummy(kept) && (self.is_dummy(*node) || is_first) {
                table.insert(subject, *node);
            }
        }
        // Marks the roots that have been merged into another thread.
        let mut merged = vec![false; self.children.len()];
        for (node, subject) in roots.iter().zip(&subjects) {
            let Some(subject) = subject else { continue };
            let Some(kept) = table.get(subject).copied() else { continue };
            if kept == *node || merged[*node] {
                continue;
            }
            merged[*node] = true;
            if self.is_dummy(kept) && self.is_dummy(*node) {
                let children = std::mem::take(&mut self.children[*node]);
                self.children[kept].extend(children);
            } else if self.is_dummy(kept) || (self.is_reply(*node) && !self.is_reply(kept)) {
                self.children[kept].push(*node);
            } else {
                merged[kept] = true;
                let dummy = self.dummy(vec![kept, *node]);
                merged.push(false);
                self.roots.push(dummy);
                table.insert(subject, dummy);
            }
        }
        self.roots.extend(roots.into_iter().filter(|node| !merged[*node]));
    }

    /// Sorts siblings (step 6 of REFERENCES) and flattens the forest. It does not recurse, because
    /// a thread can be as deep as there are messages.
    fn flatten(mut self) -> Vec<(Uid, u32)> {
        let messages = self.messages;
        for children in &mut self.children {
            children.sort_unstable_by_key(|child| messages.get(*child).map(order));
        }
        self.sort_roots();
        let mut flat = Vec::with_capacity(self.children.len());
        let mut stack: Vec<(Node, u32)> = self.roots.iter().rev().map(|node| (*node, 0)).collect();
        while let Some((node, depth)) = stack.pop() {
            flat.push((messages.get(node).map_or(0, |message| message.uid), depth));
            stack.extend(self.children[node].iter().rev().map(|child| (*child, depth + 1)));
        }
        flat
    }
}

/// Returns the sort key: the sent date, then the position in the folder.
fn order(message: &ThreadInput<'_>) -> (i64, Uid) {
    (message.sent, message.uid)
}

/// Implements ORDEREDSUBJECT: the first message with a subject is the parent of all others.
fn by_subject<'a>(messages: &'a [ThreadInput<'a>]) -> Forest<'a> {
    let mut forest = Forest::new(messages);
    let mut nodes: Vec<Node> = (0..messages.len()).collect();
    nodes.sort_unstable_by_key(|node| order(&messages[*node]));
    let mut first: HashMap<&str, Node> = HashMap::new();
    for node in nodes {
        let parent = *first.entry(messages[node].subject).or_insert(node);
        if parent == node {
            forest.roots.push(node);
        } else {
            forest.children[parent].push(node);
        }
    }
    forest
}

#[cfg(test)]
mod tests;
