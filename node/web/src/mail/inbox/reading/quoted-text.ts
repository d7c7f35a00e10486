import { t } from "../../../shared/language";

/** Gmail puts inline answers between the `blockquote` elements of one `div.gmail_quote`, which the server collapses as a whole. */
function hasInlineAnswer(quote: Element): boolean {
  const container = quote.querySelector(":scope > div.gmail_quote");
  if (!container) return false;
  let isAfterQuote = false;
  const hasAnswer = (node: Node): boolean => {
    if (node.nodeName === "BLOCKQUOTE") isAfterQuote = true;
    else if (node.nodeType === Node.TEXT_NODE) return isAfterQuote && node.textContent!.trim() !== "";
    else if (node.nodeName === "IMG") return isAfterQuote;
    else return [...node.childNodes].some(hasAnswer);
    return false;
  };
  return hasAnswer(container);
}

/** Labels the button that expands quoted text, and shows a quote in full if the sender answered inside it. */
export function prepareQuotes(view: Document): void {
  for (const quote of view.querySelectorAll<HTMLDetailsElement>("details.posthouse-quote")) {
    const summary = quote.querySelector("summary")!;
    if (hasInlineAnswer(quote)) {
      summary.remove();
      quote.replaceWith(...quote.childNodes);
      continue;
    }
    const label = () => (summary.textContent = quote.open ? t("Hide quoted text") : t("Show quoted text"));
    summary.removeAttribute("aria-label");
    summary.removeAttribute("title");
    summary.style.fontSize = "13px";
    summary.style.fontWeight = "500";
    quote.addEventListener("toggle", label);
    label();
  }
}
