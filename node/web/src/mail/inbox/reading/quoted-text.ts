import { t } from "../../../shared/language";

/** Labels the button that expands quoted text. */
export function prepareQuotes(view: Document): void {
  for (const quote of view.querySelectorAll<HTMLDetailsElement>("details.posthouse-quote")) {
    const summary = quote.querySelector("summary")!;
    const label = () => (summary.textContent = quote.open ? t("Hide quoted text") : t("Show quoted text"));
    summary.removeAttribute("aria-label");
    summary.removeAttribute("title");
    summary.style.fontSize = "13px";
    summary.style.fontWeight = "500";
    quote.addEventListener("toggle", label);
    label();
  }
}
