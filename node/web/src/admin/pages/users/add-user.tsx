import { Checkbox, Select, Stack, Tabs, Text } from "@mantine/core";
import { useMutation, useQueryClient } from "@tanstack/react-query";
import { useState } from "react";

import { api, type Schemas } from "../../../shared/api/client";
import { t } from "../../../shared/language";
import { Editor } from "../../../shared/parts/editor";
import { useUnsavedWarning } from "../../../shared/parts/form";
import { PublishedSwitch } from "../../parts/accounts";
import { type ChosenGroup, GroupChoice } from "../../parts/group-choice";
import { useTakeOver } from "../../parts/override";
import { useRoleChoices, useUnchangeable } from "../../parts/permissions";
import { PersonFields } from "../../parts/person";
import { LimitFields, NameFields, newProfile, type ProfileForm, profileInput, SiteField } from "./profile";
import { NewPassword } from "./sign-on";
import { useTemplates } from "./templates";

export function AddUser({ close }: { close: () => void }) {
  const queries = useQueryClient();
  const roles = useRoleChoices();
  const allTemplates = useTemplates().data ?? [];
  const closedGroups = useUnchangeable(allTemplates.flatMap((one) => one.groups));
  const templates = allTemplates.filter((one) => roles.some(({ value }) => value === one.rights) && !one.groups.some((id) => closedGroups.includes(id)));
  const [profile, setProfile] = useState(newProfile);
  const [password, setPassword] = useState("");
  const [mustChange, setMustChange] = useState(false);
  const [template, setTemplate] = useState<string | null>(null);
  const [groups, setGroups] = useState<ChosenGroup[]>([]);
  // If only the groups are rejected, the next attempt must not add the user again.
  const [added, setAdded] = useState<Schemas["UserView"]>();
  const takeOver = useTakeOver();
  const save = useMutation({
    mutationFn: async () => {
      const body = { ...profileInput(profile), password: password || null, template, must_change_password: mustChange && password !== "" };
      const user = added ?? (await takeOver.send((take_over) => api("post", "/users", { body: { ...body, take_over } })));
      const join = groups.map((group) => group.id);
      try {
        if (join.length > 0) await api("patch", "/users/{id}", { at: { id: user.id }, body: { join } as Schemas["UserChange"] });
      } catch (error) {
        setAdded(user);
        throw error;
      }
    },
    onSuccess: close,
    onSettled: () => queries.invalidateQueries(),
  });
  useUnsavedWarning(profile !== newProfile && !added);
  const form: ProfileForm = { profile, change: (fields) => setProfile({ ...profile, ...fields }), error: save.error, question: takeOver.dialog };
  const groupChoice = <GroupChoice label={t("Groups")} placeholder={t("none")} groups={groups} set={setGroups} localOnly />;
  return (
    <Editor title={t("Add a user")} opened onClose={close} busy={save.isPending} error={save.error} onSave={() => save.mutate()}>
      {added ? (
        <>
          <Text>{t("The user {name} has been added, but could not be added to the groups. Correct the groups and save again.", { name: added.name })}</Text>
          {groupChoice}
        </>
      ) : (
        <Tabs defaultValue="account" keepMounted keepMountedMode="display-none">
          <Tabs.List>
            <Tabs.Tab value="account">{t("Account")}</Tabs.Tab>
            <Tabs.Tab value="contact">{t("Contact")}</Tabs.Tab>
            <Tabs.Tab value="limits">{t("Rights and limits")}</Tabs.Tab>
          </Tabs.List>
          <Tabs.Panel value="account" pt="md">
            <Stack>
              <NameFields form={form} readOnly={false} />
              <NewPassword password={password} set={setPassword} name={profile.account.name} error={save.error} />
              {password !== "" && (
                <Checkbox label={t("Require password change at first sign-in")} checked={mustChange} onChange={(e) => setMustChange(e.currentTarget.checked)} />
              )}
              {groupChoice}
              <SiteField form={form} readOnly={false} />
              {templates.length > 0 && (
                <Select label={t("Template")} description={t("The template provides values for the fields that you leave empty.")} placeholder={t("none")} clearable
                  value={template} onChange={setTemplate} data={templates.map((one) => ({ value: one.id, label: one.name }))} />
              )}
              <PublishedSwitch form={profile.account} set={(account) => form.change({ account })} readOnly={false} />
            </Stack>
          </Tabs.Panel>
          <Tabs.Panel value="contact" pt="md">
            <Stack><PersonFields person={profile.person} set={(person) => form.change({ person })} readOnly={false} error={save.error} /></Stack>
          </Tabs.Panel>
          <Tabs.Panel value="limits" pt="md"><LimitFields form={form} readOnly={false} /></Tabs.Panel>
        </Tabs>
      )}
    </Editor>
  );
}
