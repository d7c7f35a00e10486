// The silences, and the form for a new one.

import { NativeSelect, Text, TextInput } from "@mantine/core";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { type ReactNode, useState } from "react";

import { api, type Schemas } from "../../../shared/api/client";
import { when } from "../../../shared/format";
import { locale, t } from "../../../shared/language";
import { Editor } from "../../../shared/parts/editor";
import { fieldError, Loaded } from "../../../shared/parts/feedback";
import { Listing } from "../../../shared/parts/listing";
import { RemoveButton } from "../../../shared/parts/remove";
import { useRights } from "../../../shared/session";

/** The alerts that a new silence covers. */
export interface SilenceTarget {
  kind: string;
  subject: string;
}

/** The durations on offer, in minutes. */
const DURATIONS: number[] = [1, 4, 12, 24, 7 * 24, 30 * 24, 365 * 24].map((hours) => hours * 60);

function durationLabel(hours: number): string {
  const [count, unit] = hours < 24 ? [hours, "hour"] : [hours / 24, "day"];
  return count.toLocaleString(locale, { style: "unit", unit, unitDisplay: "long" });
}

export function Silences(): ReactNode {
  const { full } = useRights();
  const silences = useQuery({ queryKey: ["alert-silences"], queryFn: () => api("get", "/alerts/silences"), refetchInterval: 30_000 });
  const removeButton = ({ id, kind }: Schemas["AlertSilenceView"]): ReactNode => (
    <RemoveButton what={t("the silence for {kind}", { kind })} consequence={t("Matching alerts will be sent again.")} onRemoved={() => undefined} remove={() => api("delete", "/alerts/silences/{id}", { at: { id } })} />
  );
  return (
    <Loaded query={silences}>
      {(found) => found.length === 0 ? <Text c="dimmed">{t("No alerts are silenced.")}</Text> : (
        <Listing label={t("Silences")} rows={found} rowKey={(one) => one.id}
          columns={[
            { title: t("Alert kind"), cell: (one) => one.kind },
            { title: t("Subject|alert"), cell: (one) => one.subject || t("All") },
            { title: t("Expires"), cell: (one) => when(one.expires) },
            { title: t("Comment"), cell: (one) => one.comment },
            ...(full ? [{ title: t("Remove"), cell: removeButton }] : []),
          ]} />
      )}
    </Loaded>
  );
}

export function SilenceEditor({ target, close }: { target: SilenceTarget; close: () => void }): ReactNode {
  const queries = useQueryClient();
  const kinds = useQuery({ queryKey: ["alert-kinds"], queryFn: () => api("get", "/alerts/kinds") });
  const [kind, setKind] = useState(target.kind);
  const [subject, setSubject] = useState(target.subject);
  const [minutes, setMinutes] = useState(4 * 60);
  const [comment, setComment] = useState("");
  const save = useMutation({
    mutationFn: () => api("post", "/alerts/silences", { body: { kind, subject, minutes, comment } }),
    onSuccess: async () => {
      close();
      await queries.invalidateQueries();
    },
  });
  return (
    <Editor title={t("Add a silence")} opened onClose={close} busy={save.isPending} error={save.error} onSave={() => save.mutate()}>
      <NativeSelect label={t("Alert kind")} data={kinds.data ?? [kind]} value={kind} onChange={(e) => setKind(e.currentTarget.value)} />
      <TextInput label={t("Subject|alert")} description={t("The affected object, such as a node’s host name. If empty, all alerts of this kind are silenced.")} value={subject}
        error={fieldError(save.error, "subject")} onChange={(e) => setSubject(e.currentTarget.value)} autoCapitalize="none" spellCheck={false} />
      <NativeSelect label={t("Duration")} data={DURATIONS.map((value) => ({ value: String(value), label: durationLabel(value / 60) }))} value={minutes} onChange={(e) => setMinutes(Number(e.currentTarget.value))} />
      <TextInput label={t("Comment")} value={comment} error={fieldError(save.error, "comment")} onChange={(e) => setComment(e.currentTarget.value)} />
    </Editor>
  );
}
