import { Menu, type MenuProps } from "@mantine/core";
import { type ReactNode, useLayoutEffect } from "react";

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

function ButtonMenu({ button, children, ...menu }: MenuProps & { button: HTMLElement }) {
  useFocusBack();
  useLayoutEffect(() => {
    button.ariaExpanded = "true";
    return () => void (button.ariaExpanded = "false");
  }, [button]);
  // The target covers the button, so that a second click closes the menu.
  const { left, top, width, height } = button.getBoundingClientRect();
  return (
    <Menu opened onClose={() => popup.set(null)} position="bottom-start" shadow="md" returnFocus={false} withInitialFocusPlaceholder={false} transitionProps={{ duration: 0 }} {...menu}>
      <Menu.Target><span aria-hidden style={{ position: "fixed", zIndex: 300, left, top, width, height }} /></Menu.Target>
      <Menu.Dropdown aria-labelledby={button.id}>{children}</Menu.Dropdown>
    </Menu>
  );
}

/** Opens a menu below a button that is drawn before the code of menus is loaded. */
export function showMenuOf(button: HTMLElement, items: ReactNode, options?: MenuProps): void {
  count++;
  button.id ||= `menu-button-${count}`;
  popup.set(<ButtonMenu key={count} button={button} {...options}>{items}</ButtonMenu>);
}
