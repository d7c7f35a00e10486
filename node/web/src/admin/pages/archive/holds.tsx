// Holds, and who may search.

import { MultiSelect, SimpleGrid, Text, TextInput } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import { useState } from "react";

import { api, request, type Schemas } from "../../../shared/api/client";
import { when } from "../../../shared/format";
import { t } from "../../../shared/language";
import { Editor } from "../../../shared/parts/editor";
import { fieldError, Loaded } from "../../../shared/parts/feedback";
import { Listing } from "../../../shared/parts/listing";
import { RemoveButton } from "../../../shared/parts/remove";
import { useRights } from "../../../shared/session";
import { rangeError } from "../../parts/date-range";
import { type Erasure, ErasureCount, useIsCounting } from "../../parts/erasure";
import { HoldWarnings } from "./hold-warnings";
import { midnight, Section, useDomainNames, useSave } from "./parts";

type Hold = Schemas["HoldView"];
type Searcher = Schemas["SearcherView"];

const whose = (hold: Hold) => hold.address ?? t("all addresses");
const time = ({ since, before }: Hold) => [since && t("since {time}", { time: when(since) }), before && t("before {time}", { time: when(before) })].filter(Boolean).join(", ") || t("Any time");

export function Holds() {
  const holds = useQuery({ queryKey: ["archive", "holds"], queryFn: () => api("get", "/archive/holds") });
  const { full } = useRights();
  const [adding, setAdding] = useState(false);
  const isCounting = useIsCounting();
  const lift = (hold: Hold) => (
    <RemoveButton label={t("Release hold")} what={t("on {address}|hold", { address: whose(hold) })} onRemoved={() => {}} isLoading={isCounting}
      consequence={<ErasureCount id={hold.id} count={() => request<Erasure>("post", `/archive/holds/${hold.id}/release/preview`, {})}>{t("Mail whose retention period has expired will be permanently deleted within hours.")}</ErasureCount>}
      remove={() => api("delete", "/archive/holds/{id}", { at: { id: hold.id } })} />
  );
  return (
    <Section title={t("Legal holds")} about={t("A legal hold keeps archived mail, and everything that is deleted, replaced, discarded or sent in the mailbox. An export of the mailbox contains all of it. The mailbox cannot be deleted.")} add={t("Add a legal hold")} onAdd={() => setAdding(true)}>
      <Loaded query={holds}>
        {(all) => all.length === 0 ? <Text c="dimmed">{t("There are no legal holds.")}</Text> : (
          <Listing label={t("Legal holds")} rows={all} rowKey={(hold) => hold.id}
            columns={[
              { title: t("Address"), cell: whose },
              { title: t("Scope"), cell: (hold) => (hold.mailbox ? t("Archive and mailbox") : t("Archive|folder")) },
              { title: t("Period"), cell: time },
              { title: t("Reason"), cell: (hold) => hold.reason },
              { title: t("Created"), cell: (hold) => t("{time} by {user}", { time: when(hold.at), user: hold.by }) },
              ...(full ? [{ title: t("Action|column"), cell: lift }] : []),
            ]} />
        )}
      </Loaded>
      {adding && <HoldEditor close={() => setAdding(false)} />}
    </Section>
  );
}

function HoldEditor({ close }: { close: () => void }) {
  const [address, setAddress] = useState("");
  const [reason, setReason] = useState("");
  const [first, setFirst] = useState("");
  const [last, setLast] = useState("");
  const save = useSave(() => api("post", "/archive/holds", { body: { address, reason, since: midnight(first), before: midnight(last, 1) } }), close);
  return (
    <Editor title={t("Add a legal hold")} opened onClose={close} busy={save.isPending} error={save.error} onSave={() => save.mutate()}>
      <TextInput label={t("Address")} description={t("Enter an internal or external address, or * for all mail.")} required value={address} error={fieldError(save.error, "address")}
        onChange={(e) => setAddress(e.currentTarget.value)} autoCapitalize="none" data-autofocus />
      <HoldWarnings address={address} />
      <TextInput label={t("Reason")} required value={reason} error={fieldError(save.error, "reason")} onChange={(e) => setReason(e.currentTarget.value)} />
      <SimpleGrid cols={2}>
        <TextInput type="date" label={t("Start date")} description={t("Leave empty to include all older mail.")} value={first} onChange={(e) => setFirst(e.currentTarget.value)} />
        <TextInput type="date" label={t("End date")} description={t("Leave empty to include future mail.")} value={last} error={rangeError(first, last) ?? fieldError(save.error, "before")} onChange={(e) => setLast(e.currentTarget.value)} />
      </SimpleGrid>
    </Editor>
  );
}

export function Searchers() {
  const searchers = useQuery({ queryKey: ["archive", "searchers"], queryFn: () => api("get", "/archive/searchers") });
  const { full } = useRights();
  const [adding, setAdding] = useState(false);
  const revoke = (one: Searcher) => (
    <RemoveButton label={t("Revoke access")} what={t("for {name}", { name: one.user })} consequence={t("The user immediately loses access to the archive.")} onRemoved={() => {}}
      remove={() => api("delete", "/archive/searchers/{id}", { at: { id: one.id } })} />
  );
  return (
    <Section title={t("Search access")} about={t("Only the users listed here can search the archive. Administrators have no access by default. Every search, message view and export is recorded in the audit log.")} add={t("Grant access")} onAdd={() => setAdding(true)}>
      <Loaded query={searchers}>
        {(all) => all.length === 0 ? <Text c="dimmed">{t("No user has search access.")}</Text> : (
          <Listing label={t("Search access")} rows={all} rowKey={(one) => one.id}
            columns={[
              { title: t("User|account"), cell: (one) => one.user },
              { title: t("Domains"), cell: (one) => one.domains.join(", ") || t("All domains") },
              ...(full ? [{ title: t("Action|column"), cell: revoke }] : []),
            ]} />
        )}
      </Loaded>
      {adding && <SearcherEditor close={() => setAdding(false)} />}
    </Section>
  );
}

function SearcherEditor({ close }: { close: () => void }) {
  const [user, setUser] = useState("");
  const [domains, setDomains] = useState<string[]>([]);
  const save = useSave(() => api("post", "/archive/searchers", { body: { user, domains } }), close);
  return (
    <Editor title={t("Grant search access")} opened onClose={close} busy={save.isPending} error={save.error} onSave={() => save.mutate()}>
      <TextInput label={t("Name or address")} required value={user} error={fieldError(save.error, "user")} onChange={(e) => setUser(e.currentTarget.value)} autoCapitalize="none" data-autofocus />
      <MultiSelect label={t("Restrict to domains")} description={t("Leave empty for all domains.")} data={useDomainNames()} value={domains} onChange={setDomains} error={fieldError(save.error, "domains")} />
    </Editor>
  );
}
