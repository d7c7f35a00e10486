// A part of the sidebar that the user can collapse: the favourites, or the folders of a mailbox.
import type { MouseEvent, ReactElement, ReactNode } from "react";

import { locale, plural } from "../../../shared/language";
import { editPreference, usePreferences } from "../../preferences";

interface Props {
  /** The key in the preferences. */
  id: string;
  /** A section without a title cannot be collapsed. */
  title?: string;
  /** Applies until the user has expanded or collapsed the section. */
  isExpandedByDefault?: boolean;
  /** Displayed while the section is collapsed. */
  unread?: number;
  children: ReactNode;
}

export function Section({
  id,
  title,
  isExpandedByDefault = true,
  unread = 0,
  children,
}: Props): ReactElement {
  const { expandedSections } = usePreferences();
  const isExpanded = !title || (expandedSections[id] ?? isExpandedByDefault);
  const hasCount = !isExpanded && unread > 0;
  // The toggle event is unsuitable, because it also fires when the default changes.
  const toggle = (event: MouseEvent): void => {
    event.preventDefault();
    void editPreference("expandedSections", (sections) => ({ ...sections, [id]: !isExpanded }));
  };
  return (
    <details open={isExpanded}>
      <summary hidden={!title} title={title} onClick={toggle}>
        {hasCount && <b aria-hidden>{unread.toLocaleString(locale)}</b>}
        <bdi>{title}</bdi>
        {hasCount && <span className="unseen">{plural(unread, "{n} unread", "{n} unread")}</span>}
      </summary>
      {children}
    </details>
  );
}
