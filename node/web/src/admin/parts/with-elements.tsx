import { Fragment, type ReactNode } from "react";

/** Replaces the `{placeholders}` of a translated sentence with elements, so that a translation can reorder them. */
export function WithElements({ text, elements }: { text: string; elements: Record<string, ReactNode> }) {
  // Splitting at a group puts the names at the odd indexes.
  return text.split(/\{(\w+)\}/).map((part, index) => <Fragment key={index}>{index % 2 === 1 ? elements[part] : part}</Fragment>);
}
