//! The allowlist of tags, attributes and URLs that makes the final decision about HTML.

use std::{borrow::Cow, collections::HashSet};

use ammonia::Builder;

use super::{links, rewrite};

/// Applies the allowlist to the output of [`super::HtmlRewriter`]. Images must have a `data:` URL
/// or a URL that starts with the `image_prefix` given to the constructor.
pub struct HtmlSanitiser(Builder<'static>);

impl HtmlSanitiser {
    /// Returns the sanitiser for a message that is displayed as a document of its own.
    pub fn for_view(image_prefix: &'static str) -> Self {
        let mut builder = base_policy(image_prefix);
        builder.add_tags(["style", "details", "summary"]).add_generic_attributes([
            "class",
            "id",
            "background",
        ]);
        builder
            .add_tag_attributes("a", ["data-real-host", "data-path"])
            .link_rel(Some("noopener noreferrer"));
        builder.set_tag_attribute_value("a", "target", "_blank");
        Self(builder)
    }

    /// Returns the sanitiser for a message that is quoted inside another document.
    pub fn for_editor(image_prefix: &'static str) -> Self {
        let mut builder = base_policy(image_prefix);
        builder.add_tag_attributes("img", ["data-cid", "data-src"]);
        Self(builder)
    }

    pub fn clean(&self, html: &str) -> String {
        self.0.clean(html).to_string()
    }
}

fn base_policy(image_prefix: &'static str) -> Builder<'static> {
    let tags = rewrite::INLINE_TAGS
        .into_iter()
        .chain(rewrite::BLOCK_TAGS)
        .chain(rewrite::TABLE_TAGS)
        .chain(rewrite::VOID_TAGS);
    let mut builder = Builder::empty();
    builder
        .tags(tags.collect())
        .clean_content_tags(HashSet::from(["script"]))
        .generic_attributes(
            rewrite::ALLOWED_ATTRIBUTES.into_iter().chain(["style", "bgcolor", "color"]).collect(),
        )
        .tag_attributes([("a", ["href"].into()), ("img", ["src"].into())].into())
        .url_schemes(links::ALLOWED_SCHEMES.into_iter().chain(["data"]).collect())
        .link_rel(None)
        .attribute_filter(move |_, name, value| {
            let is_allowed = match name {
                "href" => value.starts_with('#') || links::parse_target(value).is_some(),
                "src" | "background" => {
                    value.starts_with(image_prefix) || value.starts_with("data:image/")
                }
                _ => true,
            };
            is_allowed.then_some(Cow::Borrowed(value))
        });
    builder
}
