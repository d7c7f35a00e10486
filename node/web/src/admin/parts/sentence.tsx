import { Fragment, type ReactElement, type ReactNode } from "react";

/** Renders a translated sentence whose `{placeholders}` are elements, so that each language keeps its own word order. */
export function Sentence({ text, parts }: { text: string; parts: Record<string, ReactNode> }): ReactElement {
  const pieces = text.split(/\{(\w+)\}/);
  return <>{pieces.map((piece, index) => (index % 2 === 0 ? piece : <Fragment key={piece}>{parts[piece]}</Fragment>))}</>;
}
