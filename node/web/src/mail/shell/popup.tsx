import { Menu } from "@mantine/core";
import type { ReactNode } from "react";

import { useFocusBack } from "./focus";
import { popup } from "./state";

export interface Point { x: number; y: number }

let count = 0;

function Popup({ at, label, children }: { at: Point; label: string; children: ReactNode }) {
  useFocusBack();
  return (
    <Menu opened onClose={() => popup.set(null)} position="bottom-start" offset={2} shadow="md" returnFocus={false} withInitialFocusPlaceholder={false}
      middlewares={{ flip: true, shift: { crossAxis: true, padding: 4 } }} transitionProps={{ duration: 0 }}>
      <Menu.Target><span aria-hidden style={{ position: "fixed", left: at.x, top: at.y }} /></Menu.Target>
      <Menu.Dropdown aria-label={label} aria-labelledby={undefined} mah="calc(100dvh - 8px)" miw={200} style={{ overflowY: "auto" }}
        onContextMenu={(event) => event.preventDefault()}>{children}</Menu.Dropdown>
    </Menu>
  );
}

/** Opens a menu at a point of the window, in place of any other such menu. */
export function showPopup(at: Point, label: string, items: ReactNode): void {
  popup.set(<Popup key={++count} at={at} label={label}>{items}</Popup>);
}
