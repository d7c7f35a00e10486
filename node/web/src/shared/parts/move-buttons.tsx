// Buttons that move an entry of an ordered list by one position.
import { ActionIcon, Group } from "@mantine/core";
import type { ReactElement } from "react";

import { t } from "../language";

const buttonId = (at: number, by: number): string => `move-entry-${at}-${by < 0 ? "up" : "down"}`;

/** Returns the list with the entry at `at` moved up (`by` is -1) or down (`by` is 1). */
export function moved<T>(list: T[], at: number, by: number): T[] {
  const next = [...list];
  [next[at], next[at + by]] = [list[at + by], list[at]];
  return next;
}

/** Lets the focus follow an entry to its new position, so that the same key moves it further. */
export function focusMoveButton(at: number, by: number): void {
  document.getElementById(buttonId(at, by))?.focus();
}

interface Props {
  name: string;
  at: number;
  count: number;
  onMove: (by: number) => void;
}

export function MoveButtons({ name, at, count, onMove }: Props): ReactElement {
  const button = (by: number, arrow: string, label: string) => {
    // A button that is `disabled` would lose the focus when the entry reaches either end.
    const isAtEnd = at + by < 0 || at + by >= count;
    return (
      <ActionIcon
        id={buttonId(at, by)}
        variant="default"
        aria-label={label}
        title={label}
        aria-disabled={isAtEnd}
        data-disabled={isAtEnd || undefined}
        onClick={() => isAtEnd || onMove(by)}
      >
        {arrow}
      </ActionIcon>
    );
  };
  return (
    <Group gap={4} wrap="nowrap">
      {button(-1, "↑", t("Move {name} up", { name }))}
      {button(1, "↓", t("Move {name} down", { name }))}
    </Group>
  );
}
