import { Button, Group, PasswordInput, Stack, Switch, Text } from "@mantine/core";
import { useMutation } from "@tanstack/react-query";

import { api, type Schemas } from "../../../shared/api/client";
import { when } from "../../../shared/format";
import { fieldError, ProblemAlert } from "../../../shared/parts/feedback";
import { LeaverMail } from "../../parts/leaver";
import { PasswordStrength } from "../../../shared/parts/password";
import { Credentials } from "./credentials";

type User = Schemas["UserView"];

export function NewPassword(props: { password: string; set: (text: string) => void; name: string; error: unknown; description?: string }) {
  return (
    <div>
      <PasswordInput label="Password" description={props.description} value={props.password} onChange={(e) => props.set(e.currentTarget.value)} autoComplete="new-password"
        error={fieldError(props.error, "password")} />
      <PasswordStrength password={props.password} name={props.name} />
    </div>
  );
}

/** The edited fields of the Sign-on tab. A switch that was not touched is `undefined`. */
export interface SignOnForm {
  password: string;
  enabled?: boolean;
  mustChange?: boolean;
}

/** Stores the Sign-on tab. The password comes first, so that an account is not enabled with its old password if the new one is refused. */
export async function saveSignOn(user: User, form: SignOnForm): Promise<void> {
  const at = { id: user.id };
  const { password, enabled = user.enabled, mustChange = user.must_change_password } = form;
  if (password !== "") {
    await api("put", "/users/{id}/password", { at, body: { password, must_change: mustChange } });
  } else if (user.has_password && mustChange !== user.must_change_password) {
    await api("put", "/users/{id}/must-change-password", { at, body: { must_change: mustChange } });
  }
  if (enabled !== user.enabled) await api("put", "/users/{id}/state", { at, body: { enabled } });
}

/** The Sign-on tab. The dialog saves its fields; its buttons take effect immediately. */
export function SignOn({ user, form, set, error }: { user: User; form: SignOnForm; set: (form: SignOnForm) => void; error: unknown }) {
  const at = { id: user.id };
  const unlock = useMutation({ mutationFn: () => api("post", "/users/{id}/unlock", { at }) });
  const signOut = useMutation({ mutationFn: () => api("post", "/users/{id}/sign-out", { at }) });
  return (
    <Stack>
      <Switch label="Account enabled" checked={form.enabled ?? user.enabled} onChange={(e) => set({ ...form, enabled: e.currentTarget.checked })} />
      {!user.enabled && <Text size="sm" c="dimmed">Reason for disabling: {user.disabled_because}</Text>}
      <LeaverMail of={{ user: user.id }} />
      {user.mapped ? (
        <Text size="sm">The password is managed in the external directory. Sign-in names: {[...user.login_names, ...user.principals].join(", ") || "—"}</Text>
      ) : user.purpose === "person" && (
        <Stack gap="xs">
          <NewPassword password={form.password} set={(password) => set({ ...form, password })} name={user.name} error={error}
            description={user.has_password ? "Leave this field empty to keep the current password." : undefined} />
          {(user.has_password || form.password !== "") && (
            <Switch label="Require password change at next sign-in" description="The user must change the password in a browser. Until then, mail clients cannot sign in with it."
              checked={form.mustChange ?? user.must_change_password} onChange={(e) => set({ ...form, mustChange: e.currentTarget.checked })} />
          )}
        </Stack>
      )}
      <Group>
        <Button variant="default" loading={unlock.isPending} onClick={() => unlock.mutate()}>Unlock account</Button>
        <Button variant="default" loading={signOut.isPending} onClick={() => signOut.mutate()}>Sign out everywhere</Button>
      </Group>
      {unlock.isSuccess && <Text size="sm" role="status">The account is not locked out.</Text>}
      {signOut.isSuccess && <Text size="sm" role="status">The user has been signed out of all browsers and mail clients.</Text>}
      <ProblemAlert error={unlock.error ?? signOut.error} />
      <Credentials user={user} />
      <Text size="sm" c="dimmed">Created {when(user.created)}, changed {when(user.changed)}</Text>
    </Stack>
  );
}
