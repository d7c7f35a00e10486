// Converts the style sheets of an HTML document to inline styles, because a message that is being written cannot carry them.
import { disarmed, stripped } from "./html";

interface Rule { selector: string; declarations: string; specificity: number }

/** These limits bound the time and the memory that a hostile style sheet can consume. */
const MAX_RULES = 2000;
const MAX_INLINED_CHARACTERS = 4_000_000;
/** Selectors with functions or sibling combinators can be very slow to match, and mail clients rarely support them. */
const UNSUPPORTED_SELECTOR = /[(~]/;
/** Rules for small screens, dark mode and print do not describe the usual appearance of a message. */
const OTHER_MEDIA = /max-|<|prefers-|print|\bnot\b/;

function specificityOf(selector: string): number {
  const count = (pattern: RegExp): number => selector.match(pattern)?.length ?? 0;
  return count(/#/g) * 10_000 + count(/[.[:]/g) * 100 + count(/(^|[\s>+])[a-z]/gi);
}

function flatten(rules: CSSRuleList): Rule[] {
  return [...rules].flatMap((rule) => {
    if (rule instanceof CSSMediaRule) return OTHER_MEDIA.test(rule.conditionText) ? [] : flatten(rule.cssRules);
    if (!(rule instanceof CSSStyleRule) || UNSUPPORTED_SELECTOR.test(rule.selectorText)) return [];
    const declarations = rule.style.cssText;
    return rule.selectorText.split(",").map((selector) => ({ selector, declarations, specificity: specificityOf(selector) }));
  });
}

/** Returns the rules in cascade order. The sheet is never attached to a document, so it loads nothing. */
function rulesOf(html: string): Rule[] {
  const sheet = new CSSStyleSheet();
  // Conditional comments contain styles that are meant for Outlook alone.
  const blocks = html.matchAll(/<!--\[if [^!][^]*?(?:-->|$)|<style\b[^<>]*>([^]*?)(?:<\/style\s*>|$)/gi);
  sheet.replaceSync([...blocks].map(([, css]) => css ?? "").join("\n"));
  return flatten(sheet.cssRules).slice(0, MAX_RULES).sort((one, other) => one.specificity - other.specificity);
}

function select(page: Document, selector: string): Iterable<Element> {
  try {
    return page.querySelectorAll(selector);
  } catch {
    // The selector has a namespace prefix, or it was split at a comma within a string.
    return [];
  }
}

/** Parses HTML into an inert document that has all styles in `data-style` attributes. The result is not sanitised. */
export function parseWithInlineStyles(html: string): Document {
  const page = new DOMParser().parseFromString(disarmed(stripped(html)), "text/html");
  const styles = new Map<Element, string>();
  let remaining = MAX_INLINED_CHARACTERS;
  for (const { selector, declarations } of rulesOf(html)) {
    for (const element of remaining > 0 ? select(page, selector) : []) {
      remaining -= declarations.length + 1;
      if (remaining > 0) styles.set(element, (styles.get(element) ?? "") + declarations);
    }
  }
  styles.forEach((style, element) => element.setAttribute("data-style", style + (element.getAttribute("data-style") ?? "")));
  return page;
}
