// The place below the open conversation where the editor of a reply or forward appears.
import { type ReactElement, useLayoutEffect, useRef } from "react";

import { signal } from "../shell/signal";

export interface ReplySlot { element: HTMLElement; accountId: string; emailIds: string[] }

/** The slot of the open conversation. The editors are loaded later and move themselves into it. */
export const replySlot = signal<ReplySlot | undefined>(undefined);

/** Only the active conversation renders this component. Its element is empty unless one of `emailIds` is being answered. */
export function InlineReply({ accountId, emailIds }: Omit<ReplySlot, "element">): ReactElement {
  const element = useRef<HTMLDivElement>(null);
  useLayoutEffect(() => {
    replySlot.set({ element: element.current!, accountId, emailIds });
    return () => replySlot.set(undefined);
  }, [accountId, emailIds.join()]);
  return <div ref={element} className="compose-slot" />;
}
