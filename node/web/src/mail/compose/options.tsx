// The menu of message options, and the line that shows which of them are set.
import { Menu } from "@mantine/core";
import type { ReactElement } from "react";

import { t } from "../../shared/language";
import { Tool } from "../shell/icon";
import type { Draft, Importance } from "./draft";
import type { Writing } from "./writing";

interface Props { writing: Writing; togglePlain: () => void; openTemplates: (action: "insert" | "save") => void; onClose: () => void }

const importanceLabel = (importance: Importance): string => (importance === "high" ? t("High importance") : t("Low importance"));

export function OptionsMenu({ writing, togglePlain, openTemplates, onClose }: Props): ReactElement {
  const { draft } = writing;
  const option = (label: string, checked: boolean, onChange: (checked: boolean) => void): ReactElement => (
    <Menu.CheckboxItem key={label} closeMenuOnClick checked={checked} onChange={onChange}>{label}</Menu.CheckboxItem>
  );
  const setPrivate = (isPrivate: boolean): void => {
    // A private draft is stored in the user's own mailbox, whoever its sender is.
    void writing.note({ hasNewSender: true });
    writing.change({ isPrivate });
  };
  return (
    <Menu position="top-start" shadow="md" returnFocus={false} withInitialFocusPlaceholder={false} onClose={onClose}>
      <Menu.Target><Tool icon="more" label={t("Message options")} disabled={!!draft.sending} /></Menu.Target>
      <Menu.Dropdown>
        {(["high", "low"] as const).map((level) => option(importanceLabel(level), draft.importance === level, (checked) => writing.change({ importance: checked ? level : undefined })))}
        {option(t("Private"), !!draft.isPrivate, setPrivate)}
        {option(t("Request a read receipt"), !!draft.requestsReceipt, (requestsReceipt) => writing.change({ requestsReceipt }))}
        {option(t("Plain text"), draft.isPlain, togglePlain)}
        <Menu.Divider />
        <Menu.Item onClick={() => openTemplates("insert")}>{t("Insert template…")}</Menu.Item>
        <Menu.Item onClick={() => openTemplates("save")}>{t("Save as template…")}</Menu.Item>
      </Menu.Dropdown>
    </Menu>
  );
}

export function OptionsSummary({ draft: { importance, isPrivate, requestsReceipt } }: { draft: Draft }): ReactElement | null {
  const labels = [importance && importanceLabel(importance), isPrivate && t("Private"), requestsReceipt && t("Read receipt requested")].filter(Boolean);
  return labels.length > 0 ? <p className="compose-options">{labels.join(" · ")}</p> : null;
}
