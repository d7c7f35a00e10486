import { Paper, SimpleGrid, Stack, Text, Title } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import type { ReactNode } from "react";

import { api } from "../api/client";
import { t } from "../language";
import { AppPasswords } from "../parts/app-passwords";
import { Certificates } from "../parts/certificates";
import { Empty, Loaded } from "../parts/feedback";
import { MoveOut } from "../parts/move-out";
import { Page } from "../parts/page";
import { rightsLabel, useSession, type WhoAmI } from "../session";
import { Failures } from "../parts/failures";
import { ClientSetup } from "./client-setup";
import { OwnDevices } from "./own-devices";
import { OwnPasskeys } from "./passkeys";
import { ChangePassword } from "./password";
import { SecondFactor } from "./second-factor";
import { type Leaving, SignOutEverywhere } from "./sign-out";

export function AccountPage({ about, children, ...leaving }: Leaving & { about?: ReactNode; children?: ReactNode }) {
  const session = useSession().data;
  const failures = useQuery({ queryKey: ["own-failures"], queryFn: () => api("get", "/session/failures") });
  if (!session) return null;
  const facts: [string, string][] = [
    [t("Name|person"), session.display_name || session.name],
    [t("Email address"), session.mail || "—"],
    [t("User name"), session.name],
  ];
  if (session.rights !== "none") facts.push([t("Administrator role"), rightsLabel(session.rights)]);
  return (
    <Page title={t("Your account")} actions={<SignOutEverywhere {...leaving} />} about={about}>
      <Paper withBorder p="md">
        <SimpleGrid cols={{ base: 1, xs: 2, sm: facts.length }}>
          {facts.map(([label, value]) => (
            <div key={label}><Text size="sm" c="dimmed">{label}</Text><Text className="wrap">{value}</Text></div>
          ))}
        </SimpleGrid>
      </Paper>
      <Credentials session={session} />
      {session.mail && <ClientSetup address={session.mail} />}
      <OwnDevices />
      {children}
      <MoveOut of="/session" title={t("Export your data")} text={t("Download your mail, calendars and contacts as one ZIP file.")} />
      <Stack gap="xs">
        <Title order={2} size="h4">{t("Failed sign-ins to your account")}</Title>
        <Loaded query={failures}>
          {(found) => found.length === 0 ? <Empty title={t("No failed sign-ins")} /> : <Failures failures={found} />}
        </Loaded>
      </Stack>
    </Page>
  );
}

/** What the user signs on with. */
function Credentials({ session }: { session: WhoAmI }) {
  const credentials = useQuery({ queryKey: ["own-credentials"], queryFn: () => api("get", "/session/credentials") });
  return (
    <SimpleGrid cols={{ base: 1, md: 2 }} spacing="lg" style={{ alignItems: "start" }}>
      <Stack gap="lg">
        <ChangePassword name={session.name} />
        <Loaded query={credentials}>{(found) => <SecondFactor state={found} />}</Loaded>
        {credentials.data && <OwnPasskeys session={session} state={credentials.data} />}
      </Stack>
      <Stack gap="lg">
        <Paper withBorder p="md">
          <Stack gap="xs">
            <Title order={2} size="h4">{t("App passwords")}</Title>
            <Text size="sm">{t("An app password lets a mail client or device sign in without your account password. You can revoke each one separately.")}</Text>
            <Loaded query={credentials}>
              {(found) => (
                <AppPasswords passwords={found.app_passwords} login={session.mail || session.name} proof={{ code: found.totp }}
                  make={(body) => api("post", "/session/app-passwords", { body })}
                  revoke={(id) => api("delete", "/session/app-passwords/{id}", { at: { id } })} />
              )}
            </Loaded>
          </Stack>
        </Paper>
        {credentials.data && <OwnCertificates code={credentials.data.totp} />}
      </Stack>
    </SimpleGrid>
  );
}

/** Shown where mail programs are asked for certificates; and where there is one to remove. */
function OwnCertificates({ code }: { code: boolean }) {
  const found = useQuery({ queryKey: ["own-certificates"], queryFn: () => api("get", "/session/certificates") });
  if (!found.data || (!found.data.asked && found.data.certificates.length === 0)) return null;
  return (
    <Paper withBorder p="md">
      <Stack gap="xs">
        <Title order={2} size="h4">{t("Certificates")}</Title>
        <Text size="sm">{t("A mail client or device can sign in with a certificate instead of a password.")}</Text>
        <Certificates certificates={found.data.certificates} proof={{ code }} add={(body) => api("post", "/session/certificates", { body })}
          remove={(certificate) => api("delete", "/session/certificates", { query: { certificate } })} />
      </Stack>
    </Paper>
  );
}
