//! The hierarchy of folder names, whose levels are separated by `/`.

/// Returns whether the folder `name` is below `ancestor`, at any depth.
pub fn is_descendant(name: &str, ancestor: &str) -> bool {
    name.strip_prefix(ancestor).is_some_and(|rest| rest.starts_with('/'))
}

/// Iterates over the ancestors of a name, nearest first.
pub fn ancestors(name: &str) -> impl Iterator<Item = &str> {
    name.rmatch_indices('/').filter_map(|(at, _)| name.get(..at))
}
