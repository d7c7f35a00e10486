// The navigation tree of the sidebar. It follows the disclosure navigation pattern of WAI-ARIA: an area is a button that expands a list of links.

import { UnstyledButton } from "@mantine/core";
import { Link } from "@tanstack/react-router";
import { type ReactElement, type ReactNode, type RefObject, useEffect, useRef, useState } from "react";

import { t } from "../../shared/language";
import { type Area, isAt, type Tab, useAreas } from "../areas";
import { Icon } from "./icon";

interface TreeProps {
  /** The path of the current page. */
  here: string;
  onNavigate: () => void;
}

export function NavTree(props: TreeProps): ReactElement {
  const tree = useRef<HTMLUListElement>(null);
  useScrollToCurrent(tree, props.here);
  return (
    <ul className="nav-tree" ref={tree}>
      {useAreas().map((area) => <li key={area.label}>{isSinglePage(area) ? <PageLink {...props} page={area.tabs[0]} icon={<Icon name={area.icon} />} /> : <Branch {...props} area={area} />}</li>)}
      <li className="nav-tree-external"><a href="/mail"><Icon name="external" />{t("Open webmail")}</a></li>
    </ul>
  );
}

/** An area that rights have reduced to one page is not such an area, because the manual cites that page as "Area › Page". */
const isSinglePage = (area: Area): boolean => area.tabs.length === 1 && area.tabs[0].label === area.label;

function Branch({ area, ...props }: TreeProps & { area: Area }): ReactElement {
  const isCurrent = area.tabs.some((page) => isAt(page, props.here));
  const [expanded, setExpanded] = useState(isCurrent);
  const [previousPath, setPreviousPath] = useState(props.here);
  // Navigation never collapses an area, because the links below it would move away from the pointer.
  if (previousPath !== props.here) {
    setPreviousPath(props.here);
    if (isCurrent) setExpanded(true);
  }
  return (
    <>
      <UnstyledButton aria-expanded={expanded} aria-current={(isCurrent && !expanded) || undefined} onClick={() => setExpanded(!expanded)}>
        <Icon name={area.icon} />
        <span>{area.label}</span>
        <Icon name="chevron" />
      </UnstyledButton>
      {expanded && <ul>{area.tabs.map((page) => <li key={page.to}><PageLink {...props} page={page} /></li>)}</ul>}
    </>
  );
}

function PageLink({ page, icon, here, onNavigate }: TreeProps & { page: Tab; icon?: ReactNode }): ReactElement {
  return <Link to={page.to} activeOptions={{ exact: true }} aria-current={isAt(page, here) ? "page" : undefined} onClick={onNavigate}>{icon}{page.label}</Link>;
}

/** `scrollIntoView` would also move the starting point of the Tab key past the skip link. */
function useScrollToCurrent(tree: RefObject<HTMLElement | null>, here: string): void {
  useEffect(() => {
    const frame = tree.current?.getBoundingClientRect();
    const link = tree.current?.querySelector("[aria-current]")?.getBoundingClientRect();
    if (frame && link && (link.top < frame.top || link.bottom > frame.bottom)) tree.current?.scrollBy(0, link.top - frame.top - frame.height / 2);
  }, [tree, here]);
}
