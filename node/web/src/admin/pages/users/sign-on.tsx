import { Button, CopyButton, Group, PasswordInput, Stack, Switch, Text } from "@mantine/core";
import { useMutation } from "@tanstack/react-query";
import { useState } from "react";

import { api, type Schemas } from "../../../shared/api/client";
import { when } from "../../../shared/format";
import { said, t } from "../../../shared/language";
import { fieldError, ProblemAlert } from "../../../shared/parts/feedback";
import { useSection } from "../../../shared/parts/form";
import { useChange } from "../../../shared/parts/sharing/home";
import { LeaverMail } from "../../parts/leaver";
import { PasswordStrength } from "../../../shared/parts/password";
import { Credentials } from "./credentials";
import { DirectoryState } from "./directory-state";
import { generatePassword } from "./generate-password";
import { NoQuorumNotice } from "./no-quorum-notice";

type User = Schemas["UserView"];

export function NewPassword(props: { password: string; set: (text: string) => void; name: string; error: unknown; description?: string }) {
  const [visible, setVisible] = useState(false);
  const generate = useMutation({
    mutationFn: async () => generatePassword((await api("get", "/session/password")).local_min_length, props.name),
    gcTime: 0,
  });
  const onGenerated = (password: string) => {
    props.set(password);
    setVisible(true);
  };
  return (
    <div>
      <PasswordInput label={t("Password")} description={props.description} value={props.password} onChange={(e) => props.set(e.currentTarget.value)} autoComplete="new-password"
        visible={visible} onVisibilityChange={setVisible} error={fieldError(props.error, "password")} />
      <PasswordStrength password={props.password} name={props.name} />
      <Group gap="xs" mt="xs">
        <Button size="xs" variant="default" onClick={() => generate.mutate(undefined, { onSuccess: onGenerated })}>{t("Generate password")}</Button>
        {props.password === generate.data && (
          <>
            <CopyButton value={props.password}>
              {({ copied, copy }) => <Button size="xs" variant="default" onClick={copy} aria-live="polite">{copied ? t("Copied") : t("Copy")}</Button>}
            </CopyButton>
            <Text size="xs" c="dimmed">{t("Copy the password before you save. It cannot be shown again.")}</Text>
          </>
        )}
      </Group>
      <ProblemAlert error={generate.error} />
    </div>
  );
}

/** The edited fields of the Sign-on tab. A switch that was not touched is `undefined`. */
interface SignOnForm {
  password: string;
  enabled?: boolean;
  mustChange?: boolean;
}

function isEnabledLocally(user: User): boolean {
  return user.enabled_locally ?? user.enabled;
}

/** The fields of the Sign-on tab, which the page's Save button stores. */
function useSignOnSection(user: User): { form: SignOnForm; set: (form: SignOnForm) => void; error: unknown } {
  const at = { id: user.id };
  const [form, set] = useState<SignOnForm>({ password: "" });
  const { password, enabled = isEnabledLocally(user), mustChange = user.must_change_password } = form;
  const mustChangeEdited = user.has_password && mustChange !== user.must_change_password;
  const save = useMutation({
    // The password comes first, so that an account is not enabled with its old password if the new one is rejected.
    mutationFn: async () => {
      if (password !== "") {
        await api("put", "/users/{id}/password", { at, body: { password, must_change: mustChange } });
        // The password history would reject a second attempt with the same password.
        set({ ...form, password: "" });
      } else if (mustChangeEdited) {
        await api("put", "/users/{id}/must-change-password", { at, body: { must_change: mustChange } });
      }
      if (enabled !== isEnabledLocally(user)) await api("put", "/users/{id}/state", { at, body: { enabled } });
    },
  });
  useSection(password !== "" || mustChangeEdited || enabled !== isEnabledLocally(user), save.mutateAsync);
  return { form, set, error: save.error };
}

/** The Sign-on tab. The page saves its fields; its buttons take effect immediately. */
export function SignOn({ user }: { user: User }) {
  const at = { id: user.id };
  const { form, set, error } = useSignOnSection(user);
  const unlock = useChange(() => api("post", "/users/{id}/unlock", { at }));
  const signOut = useMutation({ mutationFn: () => api("post", "/users/{id}/sign-out", { at }) });
  return (
    <Stack>
      <NoQuorumNotice />
      <Switch label={user.mapped ? t("Account enabled in Posthouse") : t("Account enabled")} checked={form.enabled ?? isEnabledLocally(user)} onChange={(e) => set({ ...form, enabled: e.currentTarget.checked })} />
      {!user.enabled && <Text size="sm" c="dimmed">{t("Reason for disabling: {reason}", { reason: said(user.disabled_because) })}</Text>}
      <DirectoryState user={user} />
      <LeaverMail of={{ user: user.id }} />
      {user.mapped ? (
        <Text size="sm">{t("The password is managed in the external directory. Sign-in names: {names}", { names: [...user.login_names, ...user.principals].join(", ") || "—" })}</Text>
      ) : user.purpose === "person" && (
        <Stack gap="xs">
          <NewPassword password={form.password} set={(password) => set({ ...form, password })} name={user.name} error={error}
            description={user.has_password ? `${t("Leave this field empty to keep the current password.")} ${t("A new one also revokes the user’s app passwords, API tokens and own certificates.")}` : undefined} />
          {(user.has_password || form.password !== "") && (
            <Switch label={t("Require password change at next sign-in")} description={t("The user must change the password in a browser. Until then, mail clients cannot sign in with it.")}
              checked={form.mustChange ?? user.must_change_password} onChange={(e) => set({ ...form, mustChange: e.currentTarget.checked })} />
          )}
        </Stack>
      )}
      <Group>
        <Button variant="default" loading={unlock.isPending} onClick={() => unlock.mutate()}>{t("Unlock account")}</Button>
        <Button variant="default" loading={signOut.isPending} onClick={() => signOut.mutate()}>{t("Sign out everywhere")}</Button>
      </Group>
      {unlock.isSuccess && <Text size="sm" role="status">{t("The account is not locked out.")}</Text>}
      {signOut.isSuccess && <Text size="sm" role="status">{t("The user has been signed out of all browsers and mail clients.")}</Text>}
      <ProblemAlert error={unlock.error ?? signOut.error} />
      <Credentials user={user} />
      <Text size="sm" c="dimmed">{t("Created {created}, changed {changed}", { created: when(user.created), changed: when(user.changed) })}</Text>
    </Stack>
  );
}
