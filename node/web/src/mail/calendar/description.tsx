// Google Calendar puts HTML into the plain-text DESCRIPTION property. The markup is parsed into an inert document and rebuilt from a few
// elements without attributes, so it cannot run a script, load a resource or position anything.
import { createElement, Fragment, type ReactElement, type ReactNode } from "react";

import { Linked } from "../groupware/parts";
import { linkPhoneNumbers } from "./join";

const IS_HTML = /<(br|p|div|span|b|strong|i|em|u|ul|ol|li|a)(\s[^<>]*)?\/?>/i;
/** Plain text has angle brackets around addresses and URLs. */
const NOT_A_TAG = /<(?!!|\/?[a-z][a-z\d-]*(:[a-z]+)?[\s/>])/gi;
/** A longer description is shown as plain text, because its sender could otherwise make the page build any number of elements. */
const MAX_HTML_LENGTH = 50_000;
const KEPT = new Set(["b", "strong", "i", "em", "u", "s", "ul", "ol", "li", "blockquote"]);
const BLOCKS = /^(p|div|tr|h[1-6]|pre)$/;

function link(href: string, text: string): ReactNode {
  const url = URL.canParse(href) ? new URL(href) : undefined;
  if (!url || !["http:", "https:", "mailto:"].includes(url.protocol)) return linkPhoneNumbers(text);
  // The host is shown because the sender chooses the link text.
  const target = url.host || url.pathname;
  return <><a href={url.href} target="_blank" rel="noopener noreferrer">{text || href}</a>{text && text !== href && text !== target && ` (${target})`}</>;
}

function rebuild(node: Node): ReactNode {
  if (node instanceof Text) return node.parentElement?.matches("ul, ol") && !node.data.trim() ? null : <Linked text={node.data} renderText={linkPhoneNumbers} />;
  if (!(node instanceof Element) || node.localName === "script") return null;
  const name = node.localName;
  if (name === "br") return <br />;
  if (name === "img") return node.getAttribute("alt");
  if (name === "a") return link(node.getAttribute("href") ?? "", node.textContent ?? "");
  return createElement(KEPT.has(name) ? name : BLOCKS.test(name) ? "div" : Fragment, null, ...[...node.childNodes].map(rebuild), /^t[dh]$/.test(name) && " ");
}

export function Description({ text }: { text: string }): ReactElement {
  if (text.length > MAX_HTML_LENGTH || !IS_HTML.test(text)) return <Linked text={text} renderText={linkPhoneNumbers} />;
  // Browsers report inline styles and event handlers as policy violations even in an inert document.
  const unstyled = text.replace(/<style[^]*?(<\/style>|$)/gi, "").replace(/<[^<>]+>/g, (tag) => tag.replace(/\s(style|on\w+)\s*=/gi, " data-$1="));
  const { body } = new DOMParser().parseFromString(unstyled.replace(NOT_A_TAG, "&lt;"), "text/html");
  return <div className="gw-text cal-description" dir="auto">{rebuild(body)}</div>;
}
