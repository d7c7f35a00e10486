import type { ReactNode } from "react";

import { t } from "../../../shared/language";
import { Icon, type IconName } from "../../shell/icon";
import type { Marks, MeetingMark } from "./marks";

/** Returns the icon and the accessible name of each mark. */
export function describeMarks({
  isImportant,
  isPrivate,
  meeting,
}: Partial<Marks>): [IconName, string][] {
  const meetings: Record<MeetingMark, [IconName, string]> = {
    invitation: ["calendar", t("Invitation")],
    cancellation: ["cancelled", t("Meeting cancellation")],
    response: ["responded", t("Meeting response")],
  };
  const marks: [IconName, string][] = isImportant ? [["important", t("High importance")]] : [];
  if (isPrivate) marks.push(["lock", t("Private")]);
  return meeting ? [...marks, meetings[meeting]] : marks;
}

export function MarkIcons(marks: Partial<Marks>): ReactNode {
  return describeMarks(marks).map(([icon, name]) => (
    <span key={icon} className="mail-mark" role="img" aria-label={name} title={name}>
      <Icon name={icon} size={15} />
    </span>
  ));
}
