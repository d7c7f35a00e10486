//! Embeds the files of the web UI. They are embedded in the binary crate so that a change to them
//! recompiles no library.

use std::sync::LazyLock;

use posthouse_http::{StaticFile, WebUi};
use rust_embed::Embed;

// The build script sets the `pages` cfg, which selects one of these two definitions of `Files`.
#[cfg(pages = "checkout")]
#[derive(Embed)]
#[folder = "web/dist"]
struct Files;
#[cfg(not(pages = "checkout"))]
include!(concat!(env!("OUT_DIR"), "/pages.rs"));

/// Whether the web UI is embedded in the binary. If not, a placeholder page explains how to get it.
pub(crate) const HAS_WEB_UI: bool = cfg!(not(pages = "missing"));

/// The web UI that all listeners serve.
pub(crate) static WEB_UI: LazyLock<WebUi> = LazyLock::new(|| WebUi::new(embedded_file));

fn embedded_file(name: &str) -> Option<StaticFile> {
    Files::get(name).map(|file| StaticFile { sha256: file.metadata.sha256_hash(), data: file.data })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn page(name: &str) -> String {
        let file = embedded_file(name).expect("the web UI must be built first: run `make web`");
        String::from_utf8(file.data.into_owned()).unwrap()
    }

    /// Returns the URLs of the scripts that a page loads.
    fn scripts(page: &str) -> Vec<&str> {
        let tags = page.split("<script").skip(1);
        tags.filter_map(|tag| tag.split("src=\"").nth(1)?.split('"').next()).collect()
    }

    #[test]
    fn admin_console_and_webmail_load_different_embedded_scripts() {
        let (admin, webmail) = (page("index.html"), page("mail.html"));
        assert_ne!(scripts(&admin), scripts(&webmail));
        for urls in [scripts(&admin), scripts(&webmail)] {
            assert!(!urls.is_empty());
            for url in urls {
                assert!(embedded_file(url.trim_start_matches('/')).is_some(), "{url}");
            }
        }
    }

    #[test]
    fn pages_contain_the_placeholders_that_the_server_replaces() {
        for name in ["index.html", "mail.html"] {
            assert!(page(name).contains(r#"name="csp-nonce" content="posthouse-nonce""#), "{name}");
        }
        assert!(page("mail.html").contains(r#"name="posthouse" content="posthouse-start""#));
    }
}
