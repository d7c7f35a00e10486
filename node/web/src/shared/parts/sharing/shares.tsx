import { Button, Checkbox, Group, Paper, Select, Stack, Text, TextInput } from "@mantine/core";
import { type ReactNode, useState } from "react";

import { request, type Schemas, staleSave } from "../../api/client";
import { t } from "../../language";
import { ConfirmButton } from "../confirm-button";
import { ProblemAlert } from "../feedback";
import { useSection } from "../form";
import { type Home, useChange } from "./home";

type Level = Schemas["AccessLevel"];

/** What somebody may do, in words. */
export const MAY: Record<Level, { they: string; you: string }> = {
  busy: { they: t("can see free/busy"), you: t("can see free/busy|you") },
  read: { they: t("can view"), you: t("can view|you") },
  write: { they: t("can edit"), you: t("can edit|you") },
  own: { they: t("can manage"), you: t("can manage|you") },
};

/** One of those who have a right, with what can be done about that. */
function Holder({ who, children }: { who: Schemas["ColleagueView"]; children: ReactNode }) {
  return (
    <Paper withBorder p="xs" role="listitem">
      <Group justify="space-between">
        <div><Text size="sm" className="wrap">{who.name}</Text><Text size="xs" c="dimmed" className="wrap">{who.mail}</Text></div>
        <Group>{children}</Group>
      </Group>
    </Paper>
  );
}

/** The field for a name. Enter gives the right, and does not save the dialog around it. */
function Who(props: { label: string; description: string; value: string; set: (who: string) => void; give: () => void }) {
  return (
    <TextInput flex={1} miw={200} label={props.label} description={props.description} value={props.value} autoCapitalize="none" spellCheck={false}
      onChange={(e) => props.set(e.currentTarget.value)}
      onKeyDown={(e) => {
        if (e.key !== "Enter" || props.value.trim() === "") return;
        e.preventDefault();
        props.give();
      }} />
  );
}

/** Who else sees a folder of any kind; the folder 0 is all of them. */
export function Shares(props: { home: Home; folder: string; shares: Schemas["ShareView"][]; events: boolean; title?: string }) {
  const [who, setWho] = useState("");
  const [level, setLevel] = useState<Level>("read");
  const path = `${props.home}/folders/${props.folder}/shares`;
  const share = useChange((body: Schemas["ShareInput"]) => request("post", path, body), () => setWho(""));
  const stop = useChange((id: string) => request("delete", `${path}/${id}`));
  const levels = Object.entries(MAY).filter(([value]) => props.events || value !== "busy").map(([value, { they }]) => ({ value, label: they }));
  const title = props.title ?? t("Sharing permissions");
  const give = () => share.mutate({ who, access: level });
  const shareOnSave = useChange(() => request("post", path, { who, access: level } satisfies Schemas["ShareInput"]), () => setWho(""));
  useSection(who.trim() !== "", shareOnSave.mutateAsync);
  return (
    <Stack gap="xs">
      <Text fw={600} size="sm">{title}</Text>
      {props.shares.length === 0 && <Text size="sm" c="dimmed">{t("No one.")}</Text>}
      <Stack gap="xs" role="list" aria-label={title}>
        {props.shares.map(({ who: one, access, inherited }) => (
          <Holder key={one.id} who={one}>
            {inherited && <Text size="xs" c="dimmed">{t("Inherited from the parent folder")}</Text>}
            <Select w={170} aria-label={t("Permission for {name}", { name: one.name })} allowDeselect={false} data={levels} value={access} disabled={share.isPending}
              onChange={(value) => value && share.mutate({ who: one.id, access: value as Level })} />
            <ConfirmButton variant="subtle" color="red" loading={stop.isPending && stop.variables === one.id} onConfirm={() => stop.mutate(one.id)}
              label={t("Stop|sharing")} aria-label={t("Stop sharing with {name}", { name: one.name })} question={t("Stop sharing with {name}", { name: one.name })}
              consequence={t("{name} loses the access that this share grants.", { name: one.name })} />
          </Holder>
        ))}
      </Stack>
      <Group align="flex-end">
        <Who label={t("Share with")} description={t("Name or address of a user or group, or @domain for everyone")} value={who} set={setWho} give={give} />
        <Select w={170} label={t("Access level")} allowDeselect={false} data={levels} value={level} onChange={(value) => value && setLevel(value as Level)} />
        <Button variant="default" disabled={who.trim() === ""} loading={share.isPending} onClick={give}>{t("Share")}</Button>
      </Group>
      <Text size="xs" c="dimmed">{t("Users who can manage it can also share and rename it.")} {props.events && t("Private events are shown only as busy times.")}</Text>
      <ProblemAlert error={share.error ?? stop.error} />
    </Stack>
  );
}

/** Who acts in the owner's name; of a shared mailbox, its members. */
export function Deputies({ home, deputies, seePrivate, members }: { home: Home; deputies: Schemas["ColleagueView"][]; seePrivate: string[]; members?: boolean }) {
  const [who, setWho] = useState("");
  const add = () => request("post", `${home}/delegates`, { who } satisfies Schemas["DelegateInput"]);
  const name = useChange(add, () => setWho(""));
  const addOnSave = useChange(add, () => setWho(""));
  useSection(who.trim() !== "", addOnSave.mutateAsync);
  const permit = useChange(async (body: Schemas["DelegateInput"]) => {
    // The request would also appoint a delegate who has been removed elsewhere.
    const current = await request<Schemas["MailFolderList"]>("get", `${home}/folders`);
    if (!current.deputies.some(({ id }) => id === body.who)) throw staleSave();
    return request("post", `${home}/delegates`, body);
  });
  const dismiss = useChange((id: string) => request("delete", `${home}/delegates/${id}`));
  const title = members ? t("Members") : t("Delegates");
  return (
    <Stack gap="xs">
      <Text fw={600} size="sm">{title}</Text>
      <Text size="sm">
        {members
          ? t("Members have full access to the mailbox and can send as its address. The folder “Who did what” is their activity log.")
          : t("Delegates can send on behalf of this address, and can send and answer invitations in the calendars that they can edit. They see only what is shared with them.")}
      </Text>
      <Stack gap="xs" role="list" aria-label={title}>
        {deputies.map((one) => (
          <Holder key={one.id} who={one}>
            {!members && (
              <Checkbox label={t("Can see private items")} checked={seePrivate.includes(one.id)} disabled={permit.isPending}
                onChange={(e) => permit.mutate({ who: one.id, private_items: e.currentTarget.checked })} />
            )}
            <ConfirmButton variant="subtle" color="red" loading={dismiss.isPending && dismiss.variables === one.id} onConfirm={() => dismiss.mutate(one.id)}
              label={t("Remove")} question={t("Remove {name}?", { name: one.name })}
              aria-label={members ? t("Remove member {name}", { name: one.name }) : t("Remove delegate {name}", { name: one.name })}
              consequence={members
                ? t("{name} can no longer open this mailbox or send from its address.", { name: one.name })
                : t("{name} can no longer send on behalf of this address. Shared folders remain shared.", { name: one.name })} />
          </Holder>
        ))}
      </Stack>
      <Group align="flex-end">
        <Who label={members ? t("New member") : t("New delegate")} description={t("Name or address of a user or group")} value={who} set={setWho} give={() => name.mutate()} />
        <Button variant="default" disabled={who.trim() === ""} loading={name.isPending} onClick={() => name.mutate()}>{members ? t("Add member") : t("Add delegate")}</Button>
      </Group>
      <ProblemAlert error={name.error ?? permit.error ?? dismiss.error} />
    </Stack>
  );
}
