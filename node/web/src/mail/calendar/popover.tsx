import { Popover } from "@mantine/core";
import { useWindowEvent } from "@mantine/hooks";
import { type ReactElement, type ReactNode, useId } from "react";

import { t } from "../../shared/language";
import { Dialog, usePhone } from "../groupware/parts";
import { useFocusBack } from "../shell/focus";
import { Tool } from "../shell/icon";

interface Props { title: string; anchor: DOMRect; onClose: () => void; children: ReactNode }

const PLACEMENT = { flip: { fallbackPlacements: ["left-start" as const, "bottom" as const, "top" as const], crossAxis: false }, shift: { crossAxis: true, padding: 8, limiter: undefined } };

function Anchored({ title, anchor: { left, top, width, height }, onClose, children }: Props): ReactElement {
  const titleId = useId();
  useFocusBack();
  useWindowEvent("keydown", ({ key, target }) => key === "Escape" && !(target as Element).closest('[role="menu"]') && onClose(), { capture: true });
  // The calendar handles a click on a free time itself, so that the click which closes the popover does not create an event.
  useWindowEvent("pointerdown", ({ target }) => (target as Element).matches('[data-day], .cal-popover, .cal-popover *, [role="menu"], [role="menu"] *') || onClose());
  return (
    <Popover opened position="right-start" middlewares={PLACEMENT} width="30rem" shadow="xl" trapFocus withRoles={false} hideDetached={false} closeOnEscape={false} zIndex={200}>
      <Popover.Target><span className="cal-anchor" style={{ left, top, width, height }} /></Popover.Target>
      <Popover.Dropdown className="cal-popover" role="dialog" aria-labelledby={titleId}>
        <header><h2 id={titleId} className="gw-dialog-title"><bdi>{title}</bdi></h2><Tool icon="close" label={t("Close")} onClick={onClose} /></header>
        {children}
      </Popover.Dropdown>
    </Popover>
  );
}

/** Opens beside an event and leaves the calendar visible. A phone has no room for that and gets a dialog. */
export function EventPopover(props: Props): ReactElement {
  return usePhone() ? <Dialog {...props} /> : <Anchored {...props} />;
}
