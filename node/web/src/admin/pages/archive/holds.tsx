// Holds, and who may search.

import { MultiSelect, SimpleGrid, Text, TextInput } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import { useState } from "react";

import { api, type Schemas } from "../../../shared/api/client";
import { when } from "../../../shared/format";
import { Editor } from "../../../shared/parts/editor";
import { fieldError, Loaded } from "../../../shared/parts/feedback";
import { Listing } from "../../../shared/parts/listing";
import { RemoveButton } from "../../../shared/parts/remove";
import { useRights } from "../../../shared/session";
import { midnight, Section, useDomainNames, useSave } from "./parts";

type Hold = Schemas["HoldView"];
type Searcher = Schemas["SearcherView"];

const whose = (hold: Hold) => hold.address ?? "all addresses";
const time = ({ since, before }: Hold) => [since && `since ${when(since)}`, before && `before ${when(before)}`].filter(Boolean).join(", ") || "Any time";

export function Holds() {
  const holds = useQuery({ queryKey: ["archive", "holds"], queryFn: () => api("get", "/archive/holds") });
  const { full } = useRights();
  const [adding, setAdding] = useState(false);
  const lift = (hold: Hold) => (
    <RemoveButton label="Release hold" what={`on ${whose(hold)}`} consequence="Mail whose retention period has expired will be permanently deleted within hours." onRemoved={() => {}}
      remove={() => api("delete", "/archive/holds/{id}", { at: { id: hold.id } })} />
  );
  return (
    <Section title="Legal holds" about="Mail on legal hold is not deleted by archive retention or retention policies, and is not purged from recoverable items. The user's mailbox cannot be deleted." add="Add a legal hold" onAdd={() => setAdding(true)}>
      <Loaded query={holds}>
        {(all) => all.length === 0 ? <Text c="dimmed">There are no legal holds.</Text> : (
          <Listing label="Legal holds" rows={all} rowKey={(hold) => hold.id}
            columns={[
              { title: "Address", cell: whose },
              { title: "Scope", cell: (hold) => (hold.mailbox ? "Archive and mailbox" : "Archive") },
              { title: "Period", cell: time },
              { title: "Reason", cell: (hold) => hold.reason },
              { title: "Created", cell: (hold) => `${when(hold.at)} by ${hold.by}` },
              ...(full ? [{ title: "Action", cell: lift }] : []),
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
    <Editor title="Add a legal hold" opened onClose={close} busy={save.isPending} error={save.error} onSave={() => save.mutate()}>
      <TextInput label="Address" description="Enter an internal or external address, or * for all mail." required value={address} error={fieldError(save.error, "address")}
        onChange={(e) => setAddress(e.currentTarget.value)} autoCapitalize="none" data-autofocus />
      <TextInput label="Reason" required value={reason} error={fieldError(save.error, "reason")} onChange={(e) => setReason(e.currentTarget.value)} />
      <SimpleGrid cols={2}>
        <TextInput type="date" label="Start date" description="Leave empty to include all older mail." value={first} onChange={(e) => setFirst(e.currentTarget.value)} />
        <TextInput type="date" label="End date" description="Leave empty to include future mail." value={last} error={fieldError(save.error, "before")} onChange={(e) => setLast(e.currentTarget.value)} />
      </SimpleGrid>
    </Editor>
  );
}

export function Searchers() {
  const searchers = useQuery({ queryKey: ["archive", "searchers"], queryFn: () => api("get", "/archive/searchers") });
  const { full } = useRights();
  const [adding, setAdding] = useState(false);
  const revoke = (one: Searcher) => (
    <RemoveButton label="Revoke access" what={`for ${one.user}`} consequence="The user immediately loses access to the archive." onRemoved={() => {}}
      remove={() => api("delete", "/archive/searchers/{id}", { at: { id: one.id } })} />
  );
  return (
    <Section title="Search access" about="Only the users listed here can search the archive. Administrators have no access by default. Every search, message view and export is recorded in the audit log." add="Grant access" onAdd={() => setAdding(true)}>
      <Loaded query={searchers}>
        {(all) => all.length === 0 ? <Text c="dimmed">No user has search access.</Text> : (
          <Listing label="Search access" rows={all} rowKey={(one) => one.id}
            columns={[
              { title: "User", cell: (one) => one.user },
              { title: "Domains", cell: (one) => one.domains.join(", ") || "All domains" },
              ...(full ? [{ title: "Action", cell: revoke }] : []),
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
    <Editor title="Grant search access" opened onClose={close} busy={save.isPending} error={save.error} onSave={() => save.mutate()}>
      <TextInput label="Name or address" required value={user} error={fieldError(save.error, "user")} onChange={(e) => setUser(e.currentTarget.value)} autoCapitalize="none" data-autofocus />
      <MultiSelect label="Restrict to domains" description="Leave empty for all domains." data={useDomainNames()} value={domains} onChange={setDomains} error={fieldError(save.error, "domains")} />
    </Editor>
  );
}
