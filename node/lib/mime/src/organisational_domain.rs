//! Compares host names by organisational domain (RFC 7489 §3.2).

/// Returns whether two hosts have the same organisational domain.
pub fn is_same_organisation(host: &str, other: &str) -> bool {
    let organisation = |host: &str| {
        let host = host.trim_end_matches('.').to_ascii_lowercase();
        psl::domain_str(&host).map_or_else(|| host.clone(), str::to_owned)
    };
    organisation(host) == organisation(other)
}
