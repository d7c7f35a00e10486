import { Button, Group, Paper, Stack, Tabs, Text } from "@mantine/core";
import { useMutation, useQuery } from "@tanstack/react-query";
import { useNavigate, useParams, useSearch } from "@tanstack/react-router";
import { type ReactElement, useState } from "react";

import { api, type Schemas } from "../../../shared/api/client";
import { when } from "../../../shared/format";
import { t } from "../../../shared/language";
import { DeviceList } from "../../../shared/parts/devices/list";
import { Editor } from "../../../shared/parts/editor";
import { Empty, Loaded, ProblemAlert } from "../../../shared/parts/feedback";
import { Page } from "../../../shared/parts/page";
import { useChange } from "../../../shared/parts/sharing/home";
import { useRights } from "../../../shared/session";
import { ForAccount, usePermissions } from "../../parts/permissions";
import { AppliedRules } from "../account-rules/applied";
import { RecoverableSummary, RulesSummary } from "./mailbox-summaries";
import { Memberships } from "./memberships";
import { NewPassword } from "./sign-on";
import { StateBadge } from "./state-badge";
import { UserPage } from "./user-page";

type User = Schemas["UserView"];
type Permissions = Schemas["AccountPermissions"];

interface HelpDeskTab {
  /** The value of `?tab=` in the URL, as on the page of the other roles. */
  id: string;
  label: string;
  content: ReactElement;
}

/** The help desk cannot load the forms of the user page, so it gets a page with its own actions. */
export function UserPageForRole() {
  const { id } = useParams({ from: "/shell/users/$id" });
  return useRights().seeAccounts ? <ForAccount id={id}><UserPage /></ForAccount> : <HelpDeskUserPage id={id} />;
}

export function helpDeskTabs(user: User, permissions: Permissions): HelpDeskTab[] {
  const { id } = user;
  return [
    { id: "memberships", label: t("Groups and access"), content: <Memberships id={id} /> },
    user.purpose === "person" && { id: "devices", label: t("Mobile devices"), content: <Devices user={user} /> },
    permissions.see_summaries && { id: "forwarding", label: t("Forwarding and out of office"), content: <RulesSummary user={user} /> },
    permissions.see_summaries && { id: "recoverable-items", label: t("Recoverable items"), content: <RecoverableSummary id={id} /> },
    user.mapped && { id: "account-rules", label: t("Account rules"), content: <AppliedRules id={id} /> },
  ].filter((tab) => tab !== false);
}

function HelpDeskUserPage({ id }: { id: string }) {
  const query = useQuery({ queryKey: ["users", id], queryFn: () => api("get", "/users/{id}", { at: { id } }) });
  const permissions = usePermissions(id);
  return (
    <Loaded query={query}>
      {(user) => (
        <Page title={user.display_name || user.name} about={<span className="wrap">{user.mail}</span>}>
          <Loaded query={permissions}>
            {(may) => (
              <Stack maw={1100}>
                <Paper withBorder p="md">
                  <Stack>
                    <Group>
                      <StateBadge user={user} />
                      <Text size="sm">{t("Last sign-in")}: {user.last_sign_on ? when(user.last_sign_on) : "—"}</Text>
                    </Group>
                    {!may.unlock && <Text size="sm">{t("The help desk cannot change an administrator.")}</Text>}
                    {may.unlock && user.purpose === "person" && <Actions key={user.id} user={user} permissions={may} />}
                  </Stack>
                </Paper>
                <DetailTabs id={id} tabs={helpDeskTabs(user, may)} />
              </Stack>
            )}
          </Loaded>
        </Page>
      )}
    </Loaded>
  );
}

function DetailTabs({ id, tabs }: { id: string; tabs: HelpDeskTab[] }) {
  const navigate = useNavigate();
  const wanted = useSearch({ strict: false }).tab;
  const current = tabs.find((tab) => tab.id === wanted) ?? tabs[0];
  const open = (tab: string | null) => void navigate({ to: "/users/$id", params: { id }, search: { tab: tab ?? undefined }, replace: true, resetScroll: false });
  return (
    <Tabs value={current.id} onChange={open}>
      <Tabs.List aria-label={t("User settings")}>
        {tabs.map((tab) => <Tabs.Tab key={tab.id} value={tab.id}>{tab.label}</Tabs.Tab>)}
      </Tabs.List>
      {tabs.map((tab) => <Tabs.Panel key={tab.id} value={tab.id} pt="md">{tab === current && tab.content}</Tabs.Panel>)}
    </Tabs>
  );
}

function Devices({ user }: { user: User }) {
  const query = useQuery({ queryKey: ["user-devices", user.id], queryFn: () => api("get", "/users/{id}/devices", { at: { id: user.id } }) });
  return (
    <Loaded query={query}>
      {({ enabled, service_enabled: isServiceEnabled, items }) => (
        <>
          {!isServiceEnabled && <Text size="sm">{t("ActiveSync is turned off for all users. Devices receive neither data nor wipe requests.")}</Text>}
          {!enabled && <Text size="sm">{t("ActiveSync is turned off for this user. The devices receive no data, but they still receive wipe requests.")}</Text>}
          {items.length === 0 ? <Empty title={t("{name} has no mobile devices", { name: user.name })} /> : <DeviceList devices={items} actions={() => null} />}
        </>
      )}
    </Loaded>
  );
}

function Actions({ user, permissions }: { user: User; permissions: Permissions }) {
  const at = { id: user.id };
  const [isResetting, setResetting] = useState(false);
  const [isReset, setReset] = useState(false);
  const unlock = useChange(() => api("post", "/users/{id}/unlock", { at }));
  const signOut = useMutation({ mutationFn: () => api("post", "/users/{id}/sign-out", { at }) });
  return (
    <>
      {user.mapped && <Text size="sm">{t("The password is managed in the external directory. Sign-in names: {names}", { names: [...user.login_names, ...user.principals].join(", ") || "—" })}</Text>}
      <Group>
        {permissions.reset_password && <Button variant="default" onClick={() => setResetting(true)}>{t("Reset password")}</Button>}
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

export function ResetPassword({ user, close, onReset }: { user: User; close: () => void; onReset?: () => void }) {
  const [password, setPassword] = useState("");
  const save = useMutation({
    mutationFn: () => api("put", "/users/{id}/password", { at: { id: user.id }, body: { password, must_change: true } }),
    onSuccess: () => {
      onReset?.();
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
