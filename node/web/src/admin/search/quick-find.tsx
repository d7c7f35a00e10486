import { Anchor, Kbd, Loader, Modal, Text, TextInput, UnstyledButton } from "@mantine/core";
import { useDisclosure, useHotkeys, useOs } from "@mantine/hooks";
import { Link, useRouter } from "@tanstack/react-router";
import { type KeyboardEvent, useEffect, useId, useRef, useState } from "react";

import { plural, t } from "../../shared/language";
import { ProblemAlert } from "../../shared/parts/feedback";
import { Icon } from "../parts/icon";
import type { Match } from "./match";
import { useResults } from "./results";

/** The search in the header, which finds pages, settings, users, groups and sections of the manual. */
export function QuickFind() {
  const opener = useRef<Element | null>(null);
  const [opened, { open, close }] = useDisclosure(false, { onOpen: () => { opener.current = document.activeElement; } });
  const dismiss = () => {
    close();
    if (opener.current instanceof HTMLElement) opener.current.focus();
  };
  // Leaving the page from inside a dialog would discard what was typed there.
  const openUnlessInDialog = () => document.querySelector('[aria-modal="true"]') ?? open();
  useHotkeys([["mod+K", openUnlessInDialog]], []);
  const shortcut = useOs() === "macos" ? "⌘K" : t("Ctrl+K");
  return (
    <>
      <UnstyledButton className="header-tool quick-find" onClick={open} aria-label={`${t("Quick find")} ${shortcut}`} aria-haspopup="dialog" aria-keyshortcuts="Control+K Meta+K">
        <Icon name="search" />
        <Text span size="sm" flex={1} visibleFrom="sm">{t("Quick find")}</Text>
        <Kbd size="xs" visibleFrom="sm" aria-hidden>{shortcut}</Kbd>
      </UnstyledButton>
      {/* The dialog is unmounted at once, so that it does not take the focus from the setting that a result leads to. */}
      {opened && (
        <Modal opened onClose={dismiss} title={t("Quick find")} size="lg" closeButtonProps={{ "aria-label": t("Close") }}>
          <SearchForm onOpened={close} />
        </Modal>
      )}
    </>
  );
}

function SearchForm({ onOpened }: { onOpened: () => void }) {
  const [text, setText] = useState("");
  const [selectedHref, setSelectedHref] = useState<string>();
  const { matches, pending, error } = useResults(text);
  const selected = Math.max(0, matches.findIndex((match) => match.href === selectedHref));
  const { history } = useRouter();
  const listId = useId();
  const found = matches.length > 0;
  const openMatch = (match: Match) => {
    onOpened();
    history.push(`/admin${match.href}`);
  };
  const onKeyDown = (event: KeyboardEvent) => {
    if (!found || event.nativeEvent.isComposing) return;
    if (event.key === "Enter") openMatch(matches[selected]);
    else if (event.key === "ArrowDown") setSelectedHref(matches[(selected + 1) % matches.length].href);
    else if (event.key === "ArrowUp") setSelectedHref(matches.at(selected - 1)?.href);
    else return;
    event.preventDefault();
  };
  return (
    <>
      <TextInput size="md" data-autofocus autoComplete="off" autoCapitalize="none" spellCheck={false}
        aria-label={t("Page, setting, user or group")} placeholder={t("Page, setting, user or group")}
        role="combobox" aria-autocomplete="list" aria-expanded={found} aria-controls={listId} aria-activedescendant={found ? `${listId}-${selected}` : undefined}
        leftSection={<Icon name="search" />} rightSection={pending && <Loader size="xs" />}
        value={text} onChange={(event) => { setText(event.currentTarget.value); setSelectedHref(undefined); }} onKeyDown={onKeyDown} />
      <div id={listId} role="listbox" aria-label={t("Quick find")} aria-busy={pending} hidden={!found} className="quick-find-results">
        {matches.map((match, index) => <Option key={match.href} id={`${listId}-${index}`} match={match} selected={index === selected} onClick={() => openMatch(match)} />)}
      </div>
      <Text size="sm" c="dimmed" mt="sm" role="status">{pending || error ? "\u00a0" : statusText(text, matches.length)}</Text>
      {text.trim() !== "" && (
        <Anchor size="sm" onClick={onOpened} renderRoot={(props) => <Link {...props} to="/help/$" params={{ _splat: "" }} search={{ q: text.trim() }} />}>
          {t("Search the manual")}
        </Anchor>
      )}
      <ProblemAlert error={error} />
    </>
  );
}

function statusText(text: string, count: number): string {
  if (text.trim() === "") return t("Type a name or a term, such as smart host, DKIM or quota.");
  return count === 0 ? t("No results") : plural(count, "{n} result", "{n} results");
}

function Option({ id, match, selected, onClick }: { id: string; match: Match; selected: boolean; onClick: () => void }) {
  const element = useRef<HTMLDivElement>(null);
  useEffect(() => {
    if (selected) element.current?.scrollIntoView({ block: "nearest" });
  }, [selected]);
  return (
    <div id={id} role="option" aria-selected={selected} onClick={onClick} ref={element}>
      <Icon name={match.icon} />
      <div className="wrap">
        <Text size="sm" fw={600}>{match.title}</Text>
        <Text size="xs" c="dimmed">{[match.detail, match.keyword].filter(Boolean).join(" · ")}</Text>
      </div>
    </div>
  );
}
