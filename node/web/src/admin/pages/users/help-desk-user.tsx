import { Button, Group, Paper, Stack, Text } from "@mantine/core";
import { useMutation, useQuery } from "@tanstack/react-query";
import { useParams } from "@tanstack/react-router";
import { useState } from "react";

import { api, type Schemas } from "../../../shared/api/client";
import { when } from "../../../shared/format";
import { t } from "../../../shared/language";
import { Editor } from "../../../shared/parts/editor";
import { Loaded, ProblemAlert } from "../../../shared/parts/feedback";
import { Page } from "../../../shared/parts/page";
import { useRights } from "../../../shared/session";
import { NewPassword } from "./sign-on";
import { StateBadge } from "./state-badge";
import { UserPage } from "./user-page";

type User = Schemas["UserView"];

/** The help desk cannot load the tabs of the user page, so it gets a page with its own actions. */
export function UserPageForRole() {
  return useRights().seeAccounts ? <UserPage /> : <HelpDeskUserPage />;
}

function HelpDeskUserPage() {
  const { id } = useParams({ from: "/shell/users/$id" });
  const query = useQuery({ queryKey: ["users", id], queryFn: () => api("get", "/users/{id}", { at: { id } }) });
  return (
    <Loaded query={query}>
      {(user) => (
        <Page title={user.display_name || user.name} about={<span className="wrap">{user.mail}</span>}>
          <Paper withBorder p="md" maw={720}>
            <Stack>
              <Group>
                <StateBadge user={user} />
                <Text size="sm">{t("Last sign-in")}: {user.last_sign_on ? when(user.last_sign_on) : "—"}</Text>
              </Group>
              {user.effective_rights !== "none" && <Text size="sm">{t("The help desk cannot change an administrator.")}</Text>}
              {user.effective_rights === "none" && user.purpose === "person" && <Actions key={user.id} user={user} />}
            </Stack>
          </Paper>
        </Page>
      )}
    </Loaded>
  );
}

function Actions({ user }: { user: User }) {
  const at = { id: user.id };
  const [isResetting, setResetting] = useState(false);
  const [isReset, setReset] = useState(false);
  const unlock = useMutation({ mutationFn: () => api("post", "/users/{id}/unlock", { at }) });
  const signOut = useMutation({ mutationFn: () => api("post", "/users/{id}/sign-out", { at }) });
  return (
    <>
      {user.mapped && <Text size="sm">{t("The password is managed in the external directory. Sign-in names: {names}", { names: [...user.login_names, ...user.principals].join(", ") || "—" })}</Text>}
      <Group>
        {!user.mapped && <Button variant="default" onClick={() => setResetting(true)}>{t("Reset password")}</Button>}
        <Button variant="default" loading={unlock.isPending} onClick={() => unlock.mutate()}>{t("Unlock account")}</Button>
        <Button variant="default" loading={signOut.isPending} onClick={() => signOut.mutate()}>{t("Sign out everywhere")}</Button>
      </Group>
      {isReset && <Text size="sm" role="status">{t("The password has been reset.")}</Text>}
      {unlock.isSuccess && <Text size="sm" role="status">{t("The account is not locked out.")}</Text>}
      {signOut.isSuccess && <Text size="sm" role="status">{t("The user has been signed out of all browsers and mail clients.")}</Text>}
      <ProblemAlert error={unlock.error ?? signOut.error} />
      {isResetting && <ResetPassword user={user} close={() => setResetting(false)} onReset={() => setReset(true)} />}
    </>
  );
}

function ResetPassword({ user, close, onReset }: { user: User; close: () => void; onReset: () => void }) {
  const [password, setPassword] = useState("");
  const save = useMutation({
    mutationFn: () => api("put", "/users/{id}/password", { at: { id: user.id }, body: { password, must_change: true } }),
    onSuccess: () => {
      onReset();
      close();
    },
  });
  return (
    <Editor title={t("Reset password")} opened onClose={close} onSave={() => save.mutate()} busy={save.isPending} error={save.error}>
      <NewPassword password={password} set={setPassword} name={user.name} error={save.error} />
      <Text size="sm">{t("The user must replace this password in a browser within three days. App passwords are revoked, and the user and the administrators are notified.")}</Text>
    </Editor>
  );
}
