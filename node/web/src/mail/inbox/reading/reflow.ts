// Narrows a message with a fixed-width layout, so that its text wraps instead of being scaled down.

const STYLE_ID = "posthouse-reflow";

/** The rules apply only while the root element has the attribute `data-reflow`. */
const STYLES = `
  [data-reflow] [data-too-wide] { min-width: 0 !important; max-width: 100% !important; box-sizing: border-box !important; }
  [data-reflow] [data-too-wide]:not(img) { width: auto !important; }
  [data-reflow] table[data-too-wide][data-too-wide] { width: 100% !important; }
  [data-reflow] img[data-ratio] { max-width: 100% !important; height: auto !important; aspect-ratio: var(--ratio) !important; }
`;

/** The padding of the message view on both sides. */
const PADDING = 32;

export function undoReflow(root: HTMLElement): void {
  delete root.dataset.reflow;
}

/** The document must be in its original layout, because its elements are measured. */
export function reflow(root: HTMLElement, width: number): void {
  const view = root.ownerDocument;
  if (!view.head.querySelector(`#${STYLE_ID}`)) {
    view.head.append(
      Object.assign(view.createElement("style"), { id: STYLE_ID, textContent: STYLES }),
    );
  }
  // Measuring everything before the first change avoids one layout for each element.
  const sizes = [...view.body.querySelectorAll<HTMLElement>("*")].map(
    (element) => [element, element.offsetWidth, element.offsetHeight] as const,
  );
  for (const [element, elementWidth, elementHeight] of sizes) {
    element.toggleAttribute("data-too-wide", elementWidth > width - PADDING);
    // The displayed ratio counts: a spacer is a square image that has been stretched.
    if (element.localName === "img" && elementWidth > 0 && elementHeight > 0) {
      element.dataset.ratio = "";
      element.style.setProperty("--ratio", `${elementWidth} / ${elementHeight}`);
    }
  }
  root.dataset.reflow = "";
}
