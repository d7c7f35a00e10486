import { ActionIcon, Menu } from "@mantine/core";
import type { ReactElement, ReactNode } from "react";

import { t } from "../../shared/language";
import { Icon } from "./icon";

/** The menu at the end of a row. `name` identifies the row to screen readers. */
export function RowMenu({ name, children }: { name: string; children: ReactNode }): ReactElement {
  return (
    <Menu position="bottom-end" withInitialFocusPlaceholder={false}>
      <Menu.Target>
        <ActionIcon
          variant="subtle"
          color="gray"
          display="flex"
          aria-label={t("More actions for {name}", { name })}
        >
          <Icon name="more" />
        </ActionIcon>
      </Menu.Target>
      <Menu.Dropdown>{children}</Menu.Dropdown>
    </Menu>
  );
}
