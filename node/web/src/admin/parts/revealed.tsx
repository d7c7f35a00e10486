import { type ReactNode, useEffect, useRef } from "react";

/** Scrolls its content into view when it appears and when `trigger` changes, because a dialog may end above it. */
export function Revealed({ trigger, children }: { trigger?: unknown; children?: ReactNode }) {
  const element = useRef<HTMLDivElement>(null);
  useEffect(() => {
    element.current?.scrollIntoView({ block: "center" });
  }, [trigger]);
  return <div ref={element}>{children}</div>;
}
