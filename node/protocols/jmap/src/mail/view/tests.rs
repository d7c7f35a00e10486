use posthouse_mime::html::{
    css::{self, CssOptions},
    links,
    tokenizer::{HtmlToken, HtmlTokenizer},
};
use rand::{RngExt, SeedableRng, rngs::StdRng};

use super::*;

fn message(kind: &str, text: &str) -> ParsedMessage {
    ParsedMessage::parse(format!("Subject: Re: x\r\nContent-Type: {kind}\r\n\r\n{text}").into())
}

fn location() -> MessageLocation {
    MessageLocation { account: "a1".into(), blob: "m1".into(), allows_remote_images: true }
}

fn render(kind: &str, text: &str, options: ViewOptions) -> String {
    let mut document = ViewDocument::new(options, false);
    document.add(&message(kind, text), &location());
    document.finish()
}

fn body(kind: &str, text: &str) -> String {
    render(kind, text, ViewOptions::default()).split_once("<body>").unwrap().1.to_owned()
}

/// Asserts that the HTML runs no scripts and loads no resources.
fn assert_harmless(html: &str, source: &str) {
    let lower = html.to_ascii_lowercase();
    let loads_nothing = |css: &str| {
        ["url(", "image-set(", "@import", "expression(", "\\7"]
            .iter()
            .all(|word| !css.to_lowercase().contains(word))
    };
    for tag in [
        "<script",
        "<svg",
        "<math",
        "<iframe",
        "<object",
        "<embed",
        "<form",
        "<input",
        "<link",
        "<meta",
        "<base",
        "<template",
    ] {
        assert!(!lower.contains(tag), "{source}\n{html}");
    }
    for token in HtmlTokenizer::new(html, &lower) {
        match token {
            HtmlToken::Style(sheet) => assert!(loads_nothing(sheet), "{source}\n{html}"),
            HtmlToken::Start(_, attributes) => {
                for (name, value) in attributes {
                    let is_safe = match name {
                        "href" => value.starts_with('#') || links::parse_target(&value).is_some(),
                        "style" => loads_nothing(&value),
                        _ => {
                            !name.starts_with("on")
                                && !["src", "srcset", "background", "name", "ping"].contains(&name)
                        }
                    };
                    assert!(is_safe, "{name} in {source}\n{html}");
                }
            }
            _ => {}
        }
    }
}

const HOSTILE: [&str; 30] = [
    "<script>alert(1)</script>",
    "<img src=x onerror=alert(1)>",
    "<img src='https://t.example/a' srcset='https://t.example/b 2x'>",
    "<img src='/jmap/picture/me/m1/0'><img src='//t.example/a'>",
    "<img src='data:image/svg+xml;base64,PHN2Zz4='>",
    "<svg><a><animate attributeName=href values='javascript:alert(1)'/><text>x</text></a></svg>",
    "<svg><filter><feImage href='https://t.example/a'/></filter>",
    "<math><mtext><table><mglyph><style><!--</style><img title='--&gt;&lt;img src=1 onerror=alert(1)&gt;'>",
    "<noscript><p title='</noscript><img src=x onerror=alert(1)>'>",
    "<template><img src=x onerror=alert(1)></template>",
    "<a href='javascript:alert(1)'>x</a><a href=' jav&#x09;ascript:alert(1)'>x</a>",
    "<a href='data:text/html,x'>x</a><a href='/api/v1/users' ping='https://t.example'>x</a>",
    "<style>@import 'https://t.example/a;b'; @IMPORT url(/x); @im\\port '/y';</style>",
    "<style>p{background:u\\72l(/jmap/session)}</style>",
    "<style>p{background:ur/**/l(/jmap/session);color:expression(alert(1))}</style>",
    "<style>p{background:image-set('/jmap/session' 1x),-webkit-image-set(\"/a\" 1x)}</style>",
    "<style>@font-face{font-family:x;src:url(https://t.example/a)}</style>",
    "<style></styl</style>e><script>alert(1)</script></style>",
    "<p style='background:&#117;rl(https://t.example/a)'>",
    "<table background='https://t.example/a'><tr><td background=/jmap/session>",
    "<body onload=alert(1) bgcolor='red;background:url(/x)' background=https://t.example/a>",
    "<form action=https://t.example><input name=password><button formaction=x>go</button></form>",
    "<iframe src=https://t.example srcdoc='<script>alert(1)</script>'></iframe>",
    "<object data=x></object><embed src=x>",
    "<base href=https://t.example><meta http-equiv=refresh content='0;https://t.example'>",
    "<link rel=preconnect href=https://t.example>",
    "<video poster=https://t.example/a><source src=https://t.example/b></video>",
    "<img name=body id=cookie>",
    "<details open ontoggle=alert(1)>",
    "<xmp><p title='</xmp><img src=x onerror=alert(1)>'>",
];

#[test]
fn hostile_html_runs_no_scripts_and_loads_no_resources() {
    for source in HOSTILE {
        assert_harmless(&body("text/html", source), source);
        assert_harmless(&body("text/plain", source), source);
        assert_harmless(&quoted_html(&message("text/html", source), &location()), source);
    }
}

#[test]
fn mutated_html_stays_harmless() {
    let mut random = StdRng::seed_from_u64(31);
    let fragments = [
        "<", ">", "\"", "'", "&", "\\", "(", ")", "/*", "é", "=", "</", "@", ";", "<td>", "<p>",
        "</div>", "<b>", "\0",
    ];
    for _ in 0..600 {
        let mut source = String::new();
        for _ in 0..4 {
            let piece = HOSTILE[random.random_range(..HOSTILE.len())];
            let at = random.random_range(..piece.len());
            let skipped = piece.len().min(at + random.random_range(..4_usize));
            source.extend([
                &piece[..at],
                fragments[random.random_range(..fragments.len())],
                &piece[skipped..],
            ]);
        }
        assert_harmless(&body("text/html", &source), &source);
        crate::fuzz_message(&message("text/html", &source).bytes);
    }
}

#[test]
fn pathological_html_renders_within_limits() {
    let bold = |count: usize| (0..count).map(|n| format!("<b title={n}>")).collect::<String>();
    for source in [
        "<div>".repeat(30_000),
        "<table><td>".repeat(10_000),
        format!("<p>{}{}", bold(3000), "<div>x</div>".repeat(5000)),
        format!("<p><b title={}>{}", "x".repeat(100_000), "<div>x</div>".repeat(5000)),
        format!("<p {}>", (0..30_000).map(|n| format!("a{n} ")).collect::<String>()),
        "<svg>".repeat(30_000),
    ] {
        let html = body("text/html", &source);
        assert!(html.len() < 5_000_000, "{} bytes of {}", html.len(), &source[..40]);
        assert!(!html.contains(&"<div>".repeat(210)));
    }
    let long = format!("<p>{}</p><p>the end</p>", "word ".repeat(101_000));
    let (first, whole) =
        (ViewOptions::default(), ViewOptions { untruncated: true, ..ViewOptions::default() });
    for (options, is_truncated) in [(first, true), (whole, false)] {
        let html = render("text/html", &long, options);
        assert_eq!(
            (html.contains(" data-cut>"), html.contains("the end")),
            (is_truncated, !is_truncated)
        );
    }
}

#[test]
fn newsletter_keeps_its_layout_and_styles() {
    let html = body(
        "text/html",
        "<html><head><title>no text</title><style><!-- .sm\\:wide > td{color:rgb(1,2,3)} @media (max-width:600px){#a{width:100%}} --></style></head>\
         <body bgcolor=#112233 text=white><!--[if mso]><table><![endif]--><center><table width=600 cellpadding=0><tr><td bgcolor=red>one<td>\
         <font face='A &amp; B'>two &euro; 1 < 2</table><ul><li>a<li>b</ul><a href='https://a.example/?x=1&amp;y=2&copy=3'>go</a>",
    );
    for part in [
        "<div style=\"background-color:#112233;color:white;\">",
        ".sm\\:wide > td{color:rgb(1,2,3)} @media (max-width:600px){#a{width:100%}}",
        "<table width=\"600\" cellpadding=\"0\"><tbody><tr><td bgcolor=\"red\">one</td><td><font face=\"A &amp; B\">two € 1 &lt; 2</font></td>",
        "<ul><li>a</li><li>b</li></ul>",
        "href=\"https://a.example/?x=1&amp;y=2&amp;copy=3\" target=\"_blank\" rel=\"noopener noreferrer\"",
    ] {
        assert!(html.contains(part), "{part}\n{html}");
    }
    assert!(!html.contains("no text"));
}

#[test]
fn misleading_links_are_marked() {
    for (href, text, host) in [
        ("https://evil.example/x", "https://www.<b>bank</b>.example/", Some("evil.example")),
        ("https://bank.example@evil.example/", "bank.example", Some("evil.example")),
        ("https://b\u{430}nk.example/", "Your bank", Some("xn--bnk-6cd.example")),
        ("https://news.bank.example/", "www.bank.example", None),
        ("https://bücher.example/", "bücher.example", None),
        ("https://files.example/", "report.pdf", None),
        ("https://shop.example/", "Version 1.2", None),
    ] {
        let html = body(
            "text/html; charset=utf-8",
            &format!("<a data-real-host=x href='{href}'>{text}</a>"),
        );
        let marked =
            html.split_once("data-real-host=\"").map(|(_, rest)| rest.split('"').next().unwrap());
        assert_eq!(marked, host, "{html}");
    }
}

#[test]
fn quoted_text_collapses_unless_alone_or_interleaved() {
    let cite = |text: &str| format!("<blockquote type=cite>{text}</blockquote>");
    for (kind, text, folded) in [
        ("text/plain", "Yes.\r\n\r\n> old\r\n>> older".to_owned(), true),
        ("text/plain", "> one\r\nyes\r\n> two\r\nno".to_owned(), false),
        ("text/html", format!("Yes.{}", cite("old")), true),
        ("text/html", cite("old"), false),
        ("text/html", format!("Yes.<div class=gmail_quote>{}</div>", cite("old")), true),
        (
            "text/html",
            "<div><p>Yes.</p><div id=divRplyFwdMsg>From: x</div><p>old</p></div>".to_owned(),
            true,
        ),
    ] {
        let html = body(kind, &text);
        let within =
            html.split_once("<details").and_then(|(_, rest)| rest.split_once("</details>"));
        assert_eq!(
            within.is_some_and(|(within, _)| within.contains("old") && !within.contains("Yes")),
            folded,
            "{html}"
        );
        assert_eq!(within.is_some(), folded);
        assert!(
            !render(kind, &text, ViewOptions { print: true, ..ViewOptions::default() })
                .contains("<details")
        );
    }
}

#[test]
fn plain_text_gets_links_and_text_direction() {
    let html = body(
        "text/plain; format=flowed",
        "See (https://a.example/x?a&b), one \r\nline.\r\n\r\nanna@example.test <b>",
    );
    for part in [
        "<div dir=\"auto\">See (<a href=\"https://a.example/x?a&amp;b\"",
        "</a>), one line.</div><div dir=\"auto\"><br></div>",
        "href=\"mailto:anna@example.test\"",
        "&lt;b&gt;",
    ] {
        assert!(html.contains(part), "{part}\n{html}");
    }
}

#[test]
fn dark_mode_needs_no_colours_or_own_dark_styles() {
    let own = "<style>@media (prefers-color-scheme: dark){p{color:#eee}}</style><p>x";
    for (kind, text, dark, sheet) in [
        ("text/plain", "x", 0, "light"),
        ("text/plain", "x", 1, "dark"),
        ("text/html", "<b>x</b>", 1, "dark"),
        ("text/html", "<p style='color:#111'>x", 1, "light"),
        ("text/html", "<p style='color:#111'>x", 2, "dark"),
        ("text/html", own, 1, "dark"),
    ] {
        let html = render(kind, text, ViewOptions { dark, ..ViewOptions::default() });
        assert!(html.contains(&format!("data-sheet=\"{sheet}\"><head>")), "{text} {dark}");
        assert!(dark < 2 || !html.contains("#111"));
    }
    let rule = |is_dark| {
        css::sanitise(
            "@media (prefers-color-scheme: dark){}",
            CssOptions { is_dark, ..CssOptions::default() },
            &mut |_| None,
        )
    };
    assert_eq!([rule(true), rule(false)], ["@media (min-width:0){}", "@media (max-width:0){}"]);
}

#[test]
fn quoted_html_has_no_positioning() {
    let source = "<style>body{color:red}</style><p class=a id=b style='position:fixed;color:blue'>x<img src=https://t.example/a>";
    assert_eq!(
        quoted_html(&message("text/html", source), &location()),
        "<div><p style=\";color:blue\">x<img data-src=\"https://t.example/a\"></p></div>"
    );
    let hidden =
        quoted_html(&message("text/html", "<p style='position/\\**/:fixed'>x"), &location());
    assert!(!hidden.contains("/*"), "{hidden}");
    let hidden = quoted_html(
        &message("text/html", "<p style='--a:fixed;position:var(--a,{})'>x"),
        &location(),
    );
    assert!(!hidden.contains("position"), "{hidden}");
}

#[test]
fn gmail_quote_with_inline_answers_is_not_collapsed() {
    let quote = "<blockquote class=gmail_quote><blockquote>older</blockquote>old</blockquote>";
    for (class, after, is_collapsed) in [
        ("gmail_quote", "<div><br>&nbsp;</div>", true),
        ("gmail_quote", "<div>No.</div>", false),
        ("gmail_quote", "<img src=cid:a><blockquote>more</blockquote>", false),
        ("yahoo_quoted", "<div>Regards</div>", true),
    ] {
        let html = body("text/html", &format!("Hi<div class={class}>A wrote:{quote}{after}</div>"));
        assert_eq!(html.contains("<details"), is_collapsed, "{html}");
    }
}

#[test]
fn links_to_anchors_and_links_without_a_scheme_are_kept() {
    let source = "<a href=#end>down</a><a name=end></a><a href=WWW.a.example/x>b.example</a>";
    let html = body("text/html", source);
    for part in [
        "href=\"#end\"",
        "id=\"end\"",
        "href=\"https://www.a.example/x\"",
        "host=\"www.a.example\"",
    ] {
        assert!(html.contains(part), "{part}\n{html}");
    }
    assert!(!quoted_html(&message("text/html", source), &location()).contains("end"));
}

#[test]
fn printed_thread_scopes_style_sheets_and_does_not_list_embedded_images() {
    let labels = Labels::for_language("fr-CH");
    let options = ViewOptions { print: true, labels, ..ViewOptions::default() };
    let sheet =
        "p.A,\r\nli.A{margin:0} @media print{b{top:0} i{top:0}} } a),body,:is(a{top:0} u{left:0}";
    let image = |name: &str| {
        format!(
            "--b\r\nContent-Type: image/gif; name={name}.gif\r\nContent-ID: <{name}>\r\n\r\nGIF89a\r\n"
        )
    };
    let parts = format!(
        "--b\r\nContent-Type: text/html\r\n\r\n<style>{sheet}</style><p class=A><img src=cid:logo>\r\n{}{}--b--",
        image("logo"),
        image("photo")
    );
    let mut document = ViewDocument::new(options, true);
    document.add(&message("text/plain", "First"), &location());
    document.add(&message("multipart/related; boundary=b", &parts), &location());
    let html = document.finish();
    for part in [
        "<html lang=\"fr\"",
        "Pièces jointes:</b> <bdi>photo.gif</bdi>",
        "<div class=\"posthouse-text posthouse-message-2\">",
        "<style>:where(.posthouse-message-2) :is(p.A, li.A){margin:0}:where(.posthouse-message-2) :is(u){left:0}</style><p class=\"A\">",
    ] {
        assert!(html.contains(part), "{part}\n{html}");
    }
}
