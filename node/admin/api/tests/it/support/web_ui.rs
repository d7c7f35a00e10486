//! A minimal web UI, so that the tests do not depend on the built pages.

use std::sync::LazyLock;

use posthouse_http::{StaticFile, WebUi};
use ring::digest::{SHA256, digest};

pub static WEB_UI: LazyLock<WebUi> = LazyLock::new(|| WebUi::new(fixture));

const ADMIN_HTML: &str = r#"<!doctype html>
<meta name="csp-nonce" content="posthouse-nonce" />
<script type="module" src="/assets/admin.js"></script>
"#;

const WEBMAIL_HTML: &str = r#"<!doctype html>
<meta name="csp-nonce" content="posthouse-nonce" />
<meta name="posthouse" content="posthouse-start" />
<script type="module" src="/assets/mail.js"></script>
"#;

fn fixture(name: &str) -> Option<StaticFile> {
    let text = match name {
        "index.html" => ADMIN_HTML,
        "mail.html" => WEBMAIL_HTML,
        "assets/admin.js" => "document.title = 'This is the admin console.';",
        "assets/mail.js" => "document.title = 'This is the webmail client.';",
        _ => return None,
    };
    Some(static_file(text.into()))
}

pub fn static_file(data: Vec<u8>) -> StaticFile {
    StaticFile { sha256: digest(&SHA256, &data).as_ref().try_into().unwrap(), data: data.into() }
}
