use proptest::prelude::*;

use super::*;
use crate::html::plain::to_html;

fn link(href: &str, label: &str) -> String {
    to_text(&format!("<a href=\"{href}\">{label}</a>"))
}

#[test]
fn link_targets_follow_their_labels() {
    for (href, label, text) in [
        ("https://x.test/j/42", "Join the call", "Join the call <https://x.test/j/42>"),
        ("https://x.test/?a=1&amp;b=2&c", "<b>J</b>oin", "Join <https://x.test/?a=1&b=2&c>"),
        ("https://x.test/", "<img src=cid:logo>", "<https://x.test/>"),
        ("https://x.test/agenda", "agenda", "agenda <https://x.test/agenda>"),
        ("https://x.test/j", "x.test", "x.test <https://x.test/j>"),
        (" https://x.test/a\r\nb c&gt;ü ", "a", "a <https://x.test/ab%20c%3Eü>"),
        ("www.x.test", "Home", "Home <www.x.test>"),
        ("mailto:anna@x.test", "Anna", "Anna <mailto:anna@x.test>"),
        ("tel:+49301,,42#", "+49 301", "+49 301 <tel:+49301,,42#>"),
        ("sip:42@x.test", "Call", "Call <sip:42@x.test>"),
        (r"file:///\\files\plan", "Plan", r"Plan <file:///\\files\plan>"),
        (r"\\files\plan", "Plan", r"Plan <\\files\plan>"),
    ] {
        assert_eq!(link(href, label), text);
    }
}

#[test]
fn redundant_and_unusable_targets_are_omitted() {
    for (href, label) in [
        ("https://x.test/", "https://X.test"),
        ("http://www.x.test/", "www.x.test"),
        ("https://x.test/K%C3%B6ln", "https://x.test/Köln"),
        ("mailto:anna@x.test", "anna@x.test"),
        ("tel:+49%2030123", "+49 (30) 1-23"),
        ("", "a"),
        ("#top", "a"),
        ("../page", "a"),
        ("Java\nScript:run()", "a"),
        ("data:text/html,x", "a"),
        ("x-apple-data-detectors://0", "on Monday"),
    ] {
        assert_eq!(link(href, label), label, "{href}");
    }
}

#[test]
fn blocks_end_lines_and_white_space_is_collapsed() {
    for (html, text) in [
        ("<body> <p> a \r\n b </p><p>c<br><br>d</p></body>", "a b\r\nc\r\n\r\nd"),
        ("<table><tr><td>a<td>b<tr><td>c</table>d", "a b\r\nc\r\nd"),
        ("<pre>a\r\n\r\nb</pre>c\nd", "a\r\n\r\nb\r\nc d"),
        ("<title>a</title><script>b</script><xml>c</xml>1 < 2&#32;&amp;lt;", "1 < 2 &lt;"),
        ("<object>a</object><svg><title>x</title><text>b</text></svg>", "a b"),
        ("<a href=sip:1>a </a>b <a href=sip:2>c</a>.", "a <sip:1> b c <sip:2>."),
        ("<head><base href='http://x.test/a/'></head><a href=b>c</a>", "c <http://x.test/a/b>"),
        ("<a href=sip:1><div>a</div></a>b", "a <sip:1>\r\nb"),
        ("<a href=sip:1>a <a href=sip:2>b", "a <sip:1> b <sip:2>"),
    ] {
        assert_eq!(to_text(html), text, "{html}");
    }
}

#[test]
fn previews_and_searches_get_no_targets() {
    let html = "<br><a href=https://x.test>Join</a> us<br><br>today";
    assert_eq!(to_visible_text(html), "\nJoin us\n\ntoday");
    assert_eq!(to_single_line(html), "Join us today");
}

#[test]
fn repeated_conversion_does_not_repeat_targets() {
    let text = "Join <https://x.test/?a&b>, or see www.x.test.\r\nAnna <mailto:a@x.test>, b@x.test";
    assert_eq!(to_text(&to_html(text, None)), text);
}

proptest! {
    #[test]
    fn targets_are_the_only_addition_to_the_visible_text(
        html in "(<a href=sip:1>|</a>|<p>|<br>|<pre>|<td>|&amp;|&#13;|ü|x| |\n){0,40}"
    ) {
        let text = to_text(&html);
        prop_assert_eq!(text.matches("<sip:1>").count(), html.matches("href").count());
        let letters = text.replace("<sip:1>", "").replace("\r\n", "").replace(' ', "");
        prop_assert_eq!(letters, to_single_line(&html).replace(' ', ""));
    }
}
