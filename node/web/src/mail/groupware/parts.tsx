// Small parts that calendar, contacts, tasks and notes have in common.
import "./styles";

import { Button, Group, Modal, Text } from "@mantine/core";
import { useMediaQuery } from "@mantine/hooks";
import { useLocation, useRouter } from "@tanstack/react-router";
import { type CSSProperties, type ReactNode, useState } from "react";

import { Problem } from "../../shared/api/client";
import { t } from "../../shared/language";
import { useFocusBack } from "../shell/focus";

export const tinted = (colour: string, more: CSSProperties = {}) => ({ "--tint": colour, ...more }) as CSSProperties;
/** A printed page is as narrow as a phone, but it keeps the view of the desktop. */
export const usePhone = () => useMediaQuery("screen and (max-width: 48em)", false, { getInitialValueInEffect: false });

/** The parts of the address below an area, and how to go to others. */
export function usePath(area: string) {
  const { history } = useRouter();
  const parts = useLocation().pathname.split("/").slice(2) as (string | undefined)[];
  return [parts, (to: string[], replace = false) => history[replace ? "replace" : "push"](["", area, ...to].join("/"))] as const;
}

export function Failure({ error, again }: { error: unknown; again?: () => unknown }) {
  if (!error) return null;
  return (
    <div role="alert" className="gw-failure">
      <span>{error instanceof Problem ? `${error.message} ${error.remedy}` : error instanceof Error ? error.message : String(error)}</span>
      {again && <Button size="compact-sm" variant="default" onClick={() => again()}>{t("Try again")}</Button>}
    </div>
  );
}

export function Nothing({ title, children }: { title: string; children?: ReactNode }) {
  return <div className="gw-nothing"><Text fw={600}>{title}</Text>{children && <Text c="dimmed" size="sm">{children}</Text>}</div>;
}

/** What a form does when it is sent: it stays open, with the reason, if that fails. */
export function useAction() {
  const [state, setState] = useState<{ busy?: boolean; error?: unknown }>({});
  const run = (action: () => Promise<unknown>) => {
    if (state.busy) return;
    setState({ busy: true });
    action().then(() => setState({}), (error: unknown) => setState({ error }));
  };
  return { ...state, run };
}

/** Open as long as it is drawn. With `changed` it asks before Escape throws work away. */
export function Dialog(props: { title: string; size?: string | number; changed?: boolean; onClose: () => void; children: ReactNode }) {
  const [asking, setAsking] = useState(false);
  const isPhone = usePhone();
  useFocusBack();
  return (
    <Modal opened onClose={props.changed ? () => setAsking(!asking) : props.onClose} title={<bdi>{props.title}</bdi>} size={props.size} returnFocus={false}
      fullScreen={isPhone && props.changed !== undefined} classNames={{ title: "gw-dialog-title" }} closeButtonProps={{ "aria-label": t("Close") }}>
      {asking && (
        <div role="alert" className="gw-failure">
          <span>{t("Your changes are not saved.")}</span>
          <Button size="compact-sm" variant="default" autoFocus onClick={() => setAsking(false)}>{t("Keep editing")}</Button>
          <Button size="compact-sm" color="red" onClick={props.onClose}>{t("Discard changes")}</Button>
        </div>
      )}
      {props.children}
    </Modal>
  );
}

export function FormEnd(props: { action: { busy?: boolean; error?: unknown }; label?: string; isDanger?: boolean; onCancel: () => void; children?: ReactNode }) {
  return (
    <div className="gw-form-end">
      <Failure error={props.action.error} />
      <Group justify="flex-end" gap="xs">
        {props.children}
        <Button variant="default" onClick={props.onCancel} data-autofocus={props.isDanger}>{t("Cancel")}</Button>
        <Button type="submit" color={props.isDanger ? "red" : undefined} aria-busy={props.action.busy}>{props.label ?? t("Save")}</Button>
      </Group>
    </div>
  );
}

export function Form({ onSubmit, children }: { onSubmit: () => void; children: ReactNode }) {
  return (
    <form className="gw-form" onSubmit={(event) => { event.preventDefault(); onSubmit(); }}
      onKeyDown={(event) => event.key === "Enter" && (event.ctrlKey || event.metaKey) && !event.defaultPrevented && event.currentTarget.requestSubmit()}>
      {children}
    </form>
  );
}

/** Asks before something is removed that cannot be brought back. */
export function AskToRemove(props: { title: string; remove: () => Promise<unknown>; onClose: () => void; children: ReactNode }) {
  const action = useAction();
  return (
    <Dialog title={props.title} onClose={props.onClose}>
      <Form onSubmit={() => action.run(() => props.remove().then(props.onClose))}>
        <Text>{props.children}</Text>
        <FormEnd action={action} label={t("Delete")} isDanger onCancel={props.onClose} />
      </Form>
    </Dialog>
  );
}

/** Text of anybody. Addresses of the web in it become links, and a link shows where it leads. `renderText` renders the text between them. */
export function Linked({ text, renderText }: { text: string; renderText?: (text: string) => ReactNode }) {
  const parts = text.split(/(\bhttps?:\/\/[^\s<>"]*[^\s<>".,;:!?)'])/i);
  return <span dir="auto" className="gw-text">{parts.map((part, at) => (at % 2 ? <a key={at} href={part} target="_blank" rel="noopener noreferrer">{part}</a> : (renderText?.(part) ?? part)))}</span>;
}
