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

const whose = (hold: Hold) => hold.address ?? "everybody";
const time = ({ since, before }: Hold) => [since && `since ${when(since)}`, before && `before ${when(before)}`].filter(Boolean).join(", ") || "Any time";

export function Holds() {
  const holds = useQuery({ queryKey: ["archive", "holds"], queryFn: () => api("get", "/archive/holds") });
  const { full } = useRights();
  const [adding, setAdding] = useState(false);
  const lift = (hold: Hold) => (
    <RemoveButton label="Lift" what={`the hold on ${whose(hold)}`} consequence="What has had its time is erased within hours, for good." onRemoved={() => {}}
      remove={() => api("delete", "/archive/holds/{id}", { at: { id: hold.id } })} />
  );
  return (
    <Section title="Holds" about="Retention, clean-out and the bin erase nothing of what a hold covers, and the person's mailbox cannot be erased." add="Place a hold" onAdd={() => setAdding(true)}>
      <Loaded query={holds}>
        {(all) => all.length === 0 ? <Text c="dimmed">There is none.</Text> : (
          <Listing label="Holds" rows={all} rowKey={(hold) => hold.id}
            columns={[
              { title: "Mail of", cell: whose },
              { title: "Where", cell: (hold) => (hold.mailbox ? "Archive and mailbox" : "Archive") },
              { title: "Time", cell: time },
              { title: "Reason", cell: (hold) => hold.reason },
              { title: "Placed", cell: (hold) => `${when(hold.at)} by ${hold.by}` },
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
    <Editor title="Place a hold" opened onClose={close} busy={save.isPending} error={save.error} onSave={() => save.mutate()}>
      <TextInput label="Address" description="Of somebody here or outside, or * for everybody" required value={address} error={fieldError(save.error, "address")}
        onChange={(e) => setAddress(e.currentTarget.value)} autoCapitalize="none" data-autofocus />
      <TextInput label="Reason" required value={reason} error={fieldError(save.error, "reason")} onChange={(e) => setReason(e.currentTarget.value)} />
      <SimpleGrid cols={2}>
        <TextInput type="date" label="First day" description="Empty: all older mail" value={first} onChange={(e) => setFirst(e.currentTarget.value)} />
        <TextInput type="date" label="Last day" description="Empty: new mail too" value={last} error={fieldError(save.error, "before")} onChange={(e) => setLast(e.currentTarget.value)} />
      </SimpleGrid>
    </Editor>
  );
}

export function Searchers() {
  const searchers = useQuery({ queryKey: ["archive", "searchers"], queryFn: () => api("get", "/archive/searchers") });
  const { full } = useRights();
  const [adding, setAdding] = useState(false);
  const revoke = (one: Searcher) => (
    <RemoveButton label="Take back" what={`the right of ${one.user}`} consequence="It ends at once." onRemoved={() => {}}
      remove={() => api("delete", "/archive/searchers/{id}", { at: { id: one.id } })} />
  );
  return (
    <Section title="Who may search" about="Administrators have this right only if they are named here. Each search, reading and export is in the audit log." add="Name somebody" onAdd={() => setAdding(true)}>
      <Loaded query={searchers}>
        {(all) => all.length === 0 ? <Text c="dimmed">Nobody.</Text> : (
          <Listing label="Who may search" rows={all} rowKey={(one) => one.id}
            columns={[
              { title: "User", cell: (one) => one.user },
              { title: "Mail of", cell: (one) => one.domains.join(", ") || "All domains" },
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
    <Editor title="Who may search" opened onClose={close} busy={save.isPending} error={save.error} onSave={() => save.mutate()}>
      <TextInput label="Name or address" required value={user} error={fieldError(save.error, "user")} onChange={(e) => setUser(e.currentTarget.value)} autoCapitalize="none" data-autofocus />
      <MultiSelect label="Only mail of these domains" description="Empty: of all" data={useDomainNames()} value={domains} onChange={setDomains} error={fieldError(save.error, "domains")} />
    </Editor>
  );
}
