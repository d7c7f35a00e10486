//! The output of `posthouse status` for a node that is not set up yet.

use anyhow::Result;
use posthouse_datadir::{addresses, notice::SetupNotice, url};
use serde_json::json;

/// Prints the URLs of the set-up wizard of a node that is not set up yet.
pub(super) fn print(notice: &SetupNotice, json: bool) -> Result<()> {
    let urls: Vec<_> = addresses().into_iter().map(|address| url(address, notice.port)).collect();
    if json {
        say!("{}", json!({ "set_up": false, "urls": urls, "code": notice.code }));
        return Ok(());
    }
    say!(
        "This node is not set up yet. Open the setup wizard at one of these URLs and enter the \
         code  {}",
        notice.code
    );
    urls.iter().for_each(|url| say!("  {url}"));
    say!("Alternatively, stop the service, run `posthouse setup`, and start the service again.");
    Ok(())
}
