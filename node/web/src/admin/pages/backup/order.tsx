// How and where something is to come back.

import { Alert, NativeSelect, Radio, Stack } from "@mantine/core";
import { useMutation } from "@tanstack/react-query";
import { useState } from "react";

import { api, type Schemas } from "../../../shared/api/client";
import { t } from "../../../shared/language";
import { Editor } from "../../../shared/parts/editor";
import { type Chosen, People } from "../../parts/people";

type Way = Schemas["RestoreMode"];

/** What somebody wants back: of one mailbox, or one of these domains. */
export interface Wish {
  title: string;
  mailbox?: Schemas["SavedMailboxView"];
  folder?: string;
  items?: number[];
  domains?: string[];
}

export const WAYS: Record<Way, { label: string; description: string }> = {
  beside: { label: t("Restore to a separate folder"), description: t("Items are restored to a folder or calendar named “Restored” with the date. Nothing else changes.") },
  missing: { label: t("Restore missing items only"), description: t("Missing items are restored to their original folders. Nothing is changed or deleted.") },
  replace: { label: t("Replace current contents"), description: t("Items and their flags are reverted to the restore point. Items that are not in the restore point are moved to recoverable items.") },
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
    <Editor title={t("Restore {name}", { name: wish.title })} opened onClose={close} save={t("Preview")} busy={make.isPending} error={make.error} onSave={() => make.mutate()}>
      {wish.domains && <NativeSelect label={t("Domain")} data={wish.domains} value={domain} onChange={(e) => setDomain(e.currentTarget.value)} />}
      {mailbox?.removed && (
        <Alert color="yellow" variant="light" title={t("This user has been deleted")}>
          {t("Select a target mailbox. To restore the user, create a user with the same name under Accounts › Users, select that user here, and choose “Restore missing items only”.")}
        </Alert>
      )}
      <Radio.Group label={t("Restore mode")} value={way} onChange={(value) => setWay(value as Way)}>
        <Stack gap="sm" mt="xs">
          {Object.entries(WAYS).map(([value, words]) => <Radio key={value} value={value} {...words} />)}
        </Stack>
      </Radio.Group>
      {mailbox && (
        <People title={t("Target mailbox")} add={t("Select another user")} none={mailbox.removed ? t("None selected") : mailbox.address} kinds={["user"]} most={1} people={to} set={setTo} readOnly={false} />
      )}
    </Editor>
  );
}
