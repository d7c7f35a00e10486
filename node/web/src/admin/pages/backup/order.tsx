// How and where something is to come back.

import { Alert, NativeSelect, Radio, Stack } from "@mantine/core";
import { useMutation } from "@tanstack/react-query";
import { useState } from "react";

import { api, type Schemas } from "../../../shared/api/client";
import { Editor } from "../../../shared/parts/editor";
import { type Chosen, People } from "../../parts/people";

type Way = Schemas["RestoreWay"];

/** What somebody wants back: of one mailbox, or one of these domains. */
export interface Wish {
  title: string;
  mailbox?: Schemas["SavedMailbox"];
  folder?: string;
  items?: number[];
  domains?: string[];
}

export const WAYS: Record<Way, { label: string; description: string }> = {
  beside: { label: "Beside what is there", description: "Into a folder or calendar “Restored” with the date. Nothing else changes." },
  missing: { label: "Only what is missing", description: "Each folder gets back what it lacks. Nothing is changed or removed." },
  replace: { label: "In its place", description: "It becomes as it was, flags too. What was not there at that time goes to the bin." },
};

export function OrderDialog({ plan, point, wish, close, onMade }: { plan: string; point: number; wish: Wish; close: () => void; onMade: (id: string) => void }) {
  const [way, setWay] = useState<Way>("beside");
  const [domain, setDomain] = useState(wish.domains?.[0]);
  const [to, setTo] = useState<Chosen[]>([]);
  const { mailbox, folder, items } = wish;
  const make = useMutation({
    mutationFn: () => api("post", "/restores", { body: { plan, point, domain, mailbox: mailbox?.id, folder, items, way, to: to[0]?.id } }),
    onSuccess: ({ id }) => onMade(id),
  });
  return (
    <Editor title={`Restore ${wish.title}`} opened onClose={close} save="Show what would happen" busy={make.isPending} error={make.error} onSave={() => make.mutate()}>
      {wish.domains && <NativeSelect label="Domain" data={wish.domains} value={domain} onChange={(e) => setDomain(e.currentTarget.value)} />}
      {mailbox?.removed && (
        <Alert color="yellow" variant="light" title="This user was removed">
          Name who gets the mail. To bring the user back, add one of that name under People › Users, name it here, and choose “Only what is missing”.
        </Alert>
      )}
      <Radio.Group label="Where it goes" value={way} onChange={(value) => setWay(value as Way)}>
        <Stack gap="sm" mt="xs">
          {Object.entries(WAYS).map(([value, words]) => <Radio key={value} value={value} {...words} />)}
        </Stack>
      </Radio.Group>
      {mailbox && (
        <People title="Into the mailbox of" add="Somebody else" none={mailbox.removed ? "Nobody yet" : mailbox.address} kinds={["user"]} most={1} people={to} set={setTo} readOnly={false} />
      )}
    </Editor>
  );
}
