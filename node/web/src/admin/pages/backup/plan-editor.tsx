import { Checkbox, Fieldset, Group, NumberInput, PasswordInput, SimpleGrid, Stack, Switch, TextInput } from "@mantine/core";
import { useMutation, useQueryClient } from "@tanstack/react-query";
import { useState } from "react";

import { useBase } from "../../../shared/api/base";
import { api, Problem, request } from "../../../shared/api/client";
import { t } from "../../../shared/language";
import { Editor } from "../../../shared/parts/editor";
import { fieldError } from "../../../shared/parts/feedback";
import { RemoveButton } from "../../../shared/parts/remove";
import { type Erasure, useErasureGuard } from "../../parts/erasure";
import { NEW_PLACE, PlaceFields } from "../../parts/place";
import { type Plan, WEEKDAYS } from "./plan";

const KEPT = [["days", t("Keep all (days)")], ["weeks", t("Keep weekly (weeks)")], ["months", t("Keep monthly (months)")]] as const;

export function PlanEditor({ before, close }: { before?: Plan; close: () => void }) {
  const base = useBase(before);
  const queries = useQueryClient();
  const [name, setName] = useState(before?.name ?? t("Nightly"));
  const [place, setPlace] = useState(before ? { location: before.location, secret: "" } : NEW_PLACE);
  const [passphrase, setPassphrase] = useState("");
  const [again, setAgain] = useState("");
  const [timetable, setTimetable] = useState(before?.timetable ?? { weekdays: [1, 2, 3, 4, 5, 6, 7], time: "01:00" });
  const [retention, setRetention] = useState<Record<"days" | "weeks" | "months", number | string>>(before?.retention ?? { days: 14, weeks: 8, months: 12 });
  const [rehearsal, setRehearsal] = useState<number | string>(before?.rehearsal_days ?? 30);
  const [paused, setPaused] = useState(before?.paused ?? false);
  const kept = { days: Number(retention.days), weeks: Number(retention.weeks), months: Number(retention.months) };
  const save = useMutation({
    mutationFn: async () => {
      if (passphrase !== again) throw new Problem(0, "invalid", t("The passphrases do not match."), t("Enter both again."), "again");
      // an empty field must not be taken for "keep none"
      if (Object.values(retention).includes("")) throw new Problem(0, "invalid", t("A retention field is empty."), t("Enter a number, or 0 to keep no restore points of that type."), "retention");
      if (rehearsal === "") throw new Problem(0, "invalid", t("The number of days between restore tests is missing."), t("Enter a number, or 0 to run restore tests only manually."), "rehearsal_days");
      const body = {
        name, location: place.location, secret: place.secret || null, passphrase: passphrase || null, timetable, paused, rehearsal_days: Number(rehearsal),
        retention: kept,
      };
      return before ? api("put", "/backup-plans/{id}", { at: { id: before.id }, body, base }) : api("post", "/backup-plans", { body });
    },
    onSuccess: async () => {
      close();
      await queries.invalidateQueries();
    },
  });
  const isShorter = before && !Object.values(retention).includes("") && KEPT.some(([field]) => kept[field] < before.retention[field]);
  const guard = useErasureGuard(async () => (before && isShorter ? request<Erasure>("post", `/backup-plans/${before.id}/retention/preview`, kept) : null), () => save.mutate());
  return (
    <Editor title={before?.name ?? t("Add a backup job")} opened onClose={close} busy={guard.isPending || save.isPending} error={guard.error ?? save.error} onSave={guard.start}
      extra={before && (
        <RemoveButton label={t("Delete backup job")} what={before.name} onRemoved={close} remove={() => api("delete", "/backup-plans/{id}", { at: { id: before.id } })}
          consequence={t("The job will no longer run. Its backups remain at the destination, and a new job with the same passphrase can read them.")} />
      )}>
      {guard.dialog}
      <TextInput label={t("Name")} value={name} error={fieldError(save.error, "name")} onChange={(e) => setName(e.currentTarget.value)} data-autofocus />
      <Fieldset legend={t("Destination")}>
        <PlaceFields value={place} onChange={setPlace} error={save.error} writes hasSecret={Boolean(before)} />
      </Fieldset>
      <Fieldset legend={t("Encryption")}>
        <Stack gap="sm">
          <PasswordInput label={before ? t("New passphrase") : t("Backup passphrase")} value={passphrase} autoComplete="new-password" error={fieldError(save.error, "passphrase")}
            description={before ? t("Leave empty to keep the current passphrase.") : t("At least 12 characters. If the destination already contains backups, enter their passphrase. Keep a copy on paper: if all nodes are lost, you cannot restore without it.")}
            onChange={(e) => setPassphrase(e.currentTarget.value)} />
          <PasswordInput label={t("Confirm passphrase")} value={again} autoComplete="new-password" error={fieldError(save.error, "again")} onChange={(e) => setAgain(e.currentTarget.value)} />
        </Stack>
      </Fieldset>
      <Fieldset legend={t("Schedule|backup")}>
        <Stack gap="sm">
          <Switch label={t("Run on schedule")} checked={!paused} onChange={(e) => setPaused(!e.currentTarget.checked)} />
          <Checkbox.Group label={t("Days|of the week")} value={timetable.weekdays.map(String)} error={fieldError(save.error, "timetable")}
            onChange={(days) => setTimetable({ ...timetable, weekdays: days.map(Number).sort() })}>
            <Group gap="sm" mt={4}>{WEEKDAYS.map((day, index) => <Checkbox key={day} value={String(index + 1)} label={day} />)}</Group>
          </Checkbox.Group>
          <SimpleGrid cols={{ base: 1, xs: 2 }}>
            <TextInput type="time" label={t("Start time")} description={before ? t("Time zone: {zone}", { zone: before.zone }) : t("In the node’s time zone")} value={timetable.time}
              onChange={(e) => setTimetable({ ...timetable, time: e.currentTarget.value })} />
            <NumberInput label={t("Days between restore tests")} description={t("Enter 0 for manual tests only.")} min={0} max={366} allowDecimal={false} value={rehearsal}
              error={fieldError(save.error, "rehearsal_days")} onChange={setRehearsal} />
          </SimpleGrid>
        </Stack>
      </Fieldset>
      <Fieldset legend={t("Restore point retention")}>
        <SimpleGrid cols={{ base: 1, xs: 3 }} style={{ alignItems: "end" }}>
          {KEPT.map(([field, label]) => (
            <NumberInput key={field} label={label} min={0} allowDecimal={false} value={retention[field]} error={Boolean(fieldError(save.error, "retention"))}
              onChange={(value) => setRetention({ ...retention, [field]: value })} />
          ))}
        </SimpleGrid>
      </Fieldset>
    </Editor>
  );
}
