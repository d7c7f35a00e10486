//! The name and the domain of an account that a command creates.

use anyhow::{Result, bail};
use posthouse_api_types::AccountInput;
use posthouse_directory::name;

use super::CliSession;

impl CliSession {
    /// Returns the input for an account given as `name` or `name@domain`. `domain` is the value of
    /// `--domain`.
    pub(super) async fn new_account(
        &self,
        name: &str,
        domain: Option<&str>,
    ) -> Result<AccountInput> {
        let (local, host) = split_domain(name, domain)?;
        let domain = self.optional_uuid("domains", host).await?;
        Ok(AccountInput { domain, ..AccountInput::named(local) })
    }
}

/// Returns the name without its domain, and the domain from the name or from `--domain`.
fn split_domain<'a>(name: &'a str, option: Option<&'a str>) -> Result<(&'a str, Option<&'a str>)> {
    let Some((local, host)) = name.rsplit_once('@') else { return Ok((name, option)) };
    if local.is_empty() || host.is_empty() {
        bail!("{name} is incomplete: specify a name, or name@domain");
    }
    if let Some(other) = option.filter(|other| !name::is_same(other, host)) {
        bail!("{name} is not in the domain {other}: omit --domain");
    }
    Ok((local, Some(host)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn domain_comes_from_the_name_or_the_option() {
        for (name, option, expected) in [
            ("info", None, Some(("info", None))),
            ("info", Some("y.test"), Some(("info", Some("y.test")))),
            ("*@y.test", None, Some(("*", Some("y.test")))),
            ("room 12@y.test", None, Some(("room 12", Some("y.test")))),
            ("info@y.test", Some("Y.test"), Some(("info", Some("y.test")))),
            ("grüße@bücher.test", None, Some(("grüße", Some("bücher.test")))),
            ("ida@Bücher.test", Some("xn--bcher-kva.test"), Some(("ida", Some("Bücher.test")))),
            ("info@y.test", Some("x.test"), None),
            ("ida@bücher.test", Some("bucher.test"), None),
            ("info@", None, None),
            ("@y.test", None, None),
        ] {
            assert_eq!(split_domain(name, option).ok(), expected, "{name}");
        }
    }
}
