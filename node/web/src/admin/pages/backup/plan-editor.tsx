import { Checkbox, Fieldset, Group, NumberInput, PasswordInput, SimpleGrid, Stack, Switch, TextInput } from "@mantine/core";
import { useMutation, useQueryClient } from "@tanstack/react-query";
import { useState } from "react";

import { api, Problem } from "../../../shared/api/client";
import { Editor } from "../../../shared/parts/editor";
import { fieldError } from "../../../shared/parts/feedback";
import { RemoveButton } from "../../../shared/parts/remove";
import { NEW_PLACE, PlaceFields } from "../../parts/place";
import { type Plan, WEEKDAYS } from "./plan";

const KEPT = [["days", "All of so many days"], ["weeks", "One each of so many weeks"], ["months", "One each of so many months"]] as const;

export function PlanEditor({ before, close }: { before?: Plan; close: () => void }) {
  const queries = useQueryClient();
  const [name, setName] = useState(before?.name ?? "Nightly");
  const [place, setPlace] = useState(before ? { location: before.location, secret: "" } : NEW_PLACE);
  const [passphrase, setPassphrase] = useState("");
  const [again, setAgain] = useState("");
  const [timetable, setTimetable] = useState(before?.timetable ?? { weekdays: [1, 2, 3, 4, 5, 6, 7], time: "01:00" });
  const [retention, setRetention] = useState<Record<"days" | "weeks" | "months", number | string>>(before?.retention ?? { days: 14, weeks: 8, months: 12 });
  const [rehearsal, setRehearsal] = useState<number | string>(before?.rehearsal_days ?? 30);
  const [paused, setPaused] = useState(before?.paused ?? false);
  const save = useMutation({
    mutationFn: async () => {
      if (passphrase !== again) throw new Problem(0, "invalid", "The two passphrases are not the same.", "Type both again.", "again");
      // an empty field must not be taken for "keep none"
      if (Object.values(retention).includes("")) throw new Problem(0, "invalid", "Say how many restore points stay.", "0 is for none of that kind.", "retention");
      if (rehearsal === "") throw new Problem(0, "invalid", "Say how many days lie between rehearsals.", "0 is for only when somebody asks.", "rehearsal_days");
      const body = {
        name, location: place.location, secret: place.secret || null, passphrase: passphrase || null, timetable, paused, rehearsal_days: Number(rehearsal),
        retention: { days: Number(retention.days), weeks: Number(retention.weeks), months: Number(retention.months) },
      };
      return before ? api("put", "/backup-plans/{id}", { at: { id: before.id }, body }) : api("post", "/backup-plans", { body });
    },
    onSuccess: async () => {
      close();
      await queries.invalidateQueries();
    },
  });
  return (
    <Editor title={before?.name ?? "Add a plan"} opened onClose={close} busy={save.isPending} error={save.error} onSave={() => save.mutate()}
      extra={before && (
        <RemoveButton what={`the plan ${before.name}`} onRemoved={close} remove={() => api("delete", "/backup-plans/{id}", { at: { id: before.id } })}
          consequence="No more backups are made by it. Those that it made stay where they are, and a new plan with their passphrase reads them." />
      )}>
      <TextInput label="Name" value={name} error={fieldError(save.error, "name")} onChange={(e) => setName(e.currentTarget.value)} data-autofocus />
      <Fieldset legend="Where">
        <PlaceFields value={place} onChange={setPlace} error={save.error} writes hasSecret={Boolean(before)} />
      </Fieldset>
      <Fieldset legend="Encryption">
        <Stack gap="sm">
          <PasswordInput label={before ? "New passphrase" : "Passphrase of the backups"} value={passphrase} autoComplete="new-password" error={fieldError(save.error, "passphrase")}
            description={before ? "Empty: as before." : "At least 12 characters; where backups lie already, theirs. Keep it on paper: when all nodes are lost, only it opens the backups."}
            onChange={(e) => setPassphrase(e.currentTarget.value)} />
          <PasswordInput label="Once more" value={again} autoComplete="new-password" error={fieldError(save.error, "again")} onChange={(e) => setAgain(e.currentTarget.value)} />
        </Stack>
      </Fieldset>
      <Fieldset legend="When">
        <Stack gap="sm">
          <Switch label="It runs by itself" checked={!paused} onChange={(e) => setPaused(!e.currentTarget.checked)} />
          <Checkbox.Group label="On these days" value={timetable.weekdays.map(String)} error={fieldError(save.error, "timetable")}
            onChange={(days) => setTimetable({ ...timetable, weekdays: days.map(Number).sort() })}>
            <Group gap="sm" mt={4}>{WEEKDAYS.map((day, index) => <Checkbox key={day} value={String(index + 1)} label={day} />)}</Group>
          </Checkbox.Group>
          <SimpleGrid cols={{ base: 1, xs: 2 }}>
            <TextInput type="time" label="At" description={before ? `Time zone: ${before.zone}` : "By the time zone of the node"} value={timetable.time}
              onChange={(e) => setTimetable({ ...timetable, time: e.currentTarget.value })} />
            <NumberInput label="Days between rehearsals" description="0: only when somebody asks" min={0} max={366} allowDecimal={false} value={rehearsal}
              error={fieldError(save.error, "rehearsal_days")} onChange={setRehearsal} />
          </SimpleGrid>
        </Stack>
      </Fieldset>
      <Fieldset legend="Restore points that stay">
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
