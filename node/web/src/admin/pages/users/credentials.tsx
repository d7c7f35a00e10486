import { Group, Stack, Text, Title } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";

import { PasskeyList } from "../../../shared/account/passkeys";
import { api, type Schemas } from "../../../shared/api/client";
import { t } from "../../../shared/language";
import { AppPasswords } from "../../../shared/parts/app-passwords";
import { Certificates } from "../../../shared/parts/certificates";
import { Loaded } from "../../../shared/parts/feedback";
import { RemoveButton } from "../../../shared/parts/remove";
import { OidcLink } from "./oidc-link";

/** What a user signs on with besides the password, as an administrator sees and ends it. */
export function Credentials({ user }: { user: Schemas["UserView"] }) {
  const at = { id: user.id };
  const credentials = useQuery({ queryKey: ["users", user.id, "credentials"], queryFn: () => api("get", "/users/{id}/credentials", { at }) });
  return (
    <Loaded query={credentials}>
      {(found) => (
        <>
          <Stack gap="xs">
            <Title order={2} size="h5">{t("Two-factor authentication")}</Title>
            <Group justify="space-between">
              <Text size="sm">{found.totp ? t("Enabled. Recovery codes left: {n}.", { n: found.recovery_codes }) : t("Not enabled. Only the user can enable it.")}</Text>
              {found.totp && (
                <RemoveButton label={t("Turn off")} what={t("two-factor authentication for {name}", { name: user.name })} onRemoved={() => undefined}
                  consequence={t("Do this if the user has lost the authenticator and has no recovery codes. The password will then be enough to sign in, unless the two-factor policy applies to the user. Administration still requires a second factor.")}
                  remove={() => api("delete", "/users/{id}/totp", { at })} />
              )}
            </Group>
          </Stack>
          <Stack gap="xs">
            <Title order={2} size="h5">{t("Passkeys")}</Title>
            <PasskeyList passkeys={found.passkeys ?? []} remove={(credential) => api("delete", "/users/{id}/passkeys/{credential}", { at: { ...at, credential } })} />
          </Stack>
          <OidcLink user={user} subject={found.oidc_subject} />
          <Stack gap="xs">
            <Title order={2} size="h5">{t("App passwords")}</Title>
            <AppPasswords passwords={found.app_passwords} login={user.mail || user.name}
              make={({ name, services }) => api("post", "/users/{id}/app-passwords", { at, body: { name, services } })}
              revoke={(credential) => api("delete", "/users/{id}/app-passwords/{credential}", { at: { ...at, credential } })} />
          </Stack>
          <UserCertificates user={user} />
        </>
      )}
    </Loaded>
  );
}

function UserCertificates({ user }: { user: Schemas["UserView"] }) {
  const at = { id: user.id };
  const found = useQuery({ queryKey: ["users", user.id, "certificates"], queryFn: () => api("get", "/users/{id}/certificates", { at }) });
  return (
    <Stack gap="xs">
      <Title order={2} size="h5">{t("Certificates")}</Title>
      <Loaded query={found}>
        {(certificates) => (
          <Certificates certificates={certificates} add={({ certificate, label }) => api("post", "/users/{id}/certificates", { at, body: { certificate, label } })}
            remove={(certificate) => api("delete", "/users/{id}/certificates", { at, query: { certificate } })} />
        )}
      </Loaded>
    </Stack>
  );
}
