import { NativeSelect, PasswordInput, Switch, Textarea, TextInput } from "@mantine/core";
import { useMutation, useQueryClient } from "@tanstack/react-query";
import { type ReactNode, useState } from "react";

import { useBase } from "../../../shared/api/base";
import { api, type Schemas } from "../../../shared/api/client";
import { t } from "../../../shared/language";
import { Editor } from "../../../shared/parts/editor";
import { fieldError } from "../../../shared/parts/feedback";
import { RemoveButton } from "../../../shared/parts/remove";

type Settings = Schemas["OidcSettings"];
type TextField = Exclude<keyof Settings, "enabled" | "enforces_mfa">;

/** The claims that suit each product, and the form of its issuer URL. */
const PRESETS: Record<string, { subject_claim: string; login_claim: string; example: string }> = {
  "Microsoft Entra ID": { subject_claim: "oid", login_claim: "upn", example: "https://login.microsoftonline.com/TENANT-ID/v2.0" },
  "Keycloak": { subject_claim: "sub", login_claim: "email", example: "https://id.example.com/realms/REALM" },
  "AD FS": { subject_claim: "sub", login_claim: "upn", example: "https://fs.example.com/adfs" },
  "authentik": { subject_claim: "sub", login_claim: "email", example: "https://id.example.com/application/o/SLUG/" },
};

export function ProviderEditor({ before, close }: { before: Schemas["OidcProviderView"]; close: () => void }): ReactNode {
  const base = useBase(before);
  const queries = useQueryClient();
  const [settings, setSettings] = useState<Settings>(before.settings);
  const [secret, setSecret] = useState("");
  const [product, setProduct] = useState("");
  const save = useMutation({
    mutationFn: () => api("put", "/oidc", { body: { settings, client_secret: secret || null }, base }),
    onSuccess: async () => {
      close();
      await queries.invalidateQueries();
    },
  });
  const choose = (name: string): void => {
    setProduct(name);
    const preset = PRESETS[name];
    if (preset) setSettings({ ...settings, name, subject_claim: preset.subject_claim, login_claim: preset.login_claim });
  };
  const bind = (field: TextField) => ({
    value: settings[field] ?? "",
    onChange: (event: { currentTarget: { value: string } }) => setSettings({ ...settings, [field]: event.currentTarget.value }),
    error: fieldError(save.error, field),
    autoCapitalize: "none",
    spellCheck: false,
  });
  const toggle = (field: "enabled" | "enforces_mfa") => ({ checked: settings[field], onChange: () => setSettings({ ...settings, [field]: !settings[field] }) });
  return (
    <Editor title={t("Identity provider")} opened onClose={close} busy={save.isPending} error={save.error} onSave={() => save.mutate()}
      extra={before.configured && <RemoveButton what={before.settings.name ?? ""} consequence={t("Users will no longer be able to sign in with this provider.")} onRemoved={close} remove={() => api("delete", "/oidc")} />}>
      {!before.configured && <NativeSelect label={t("Product")} data={[{ value: "", label: t("Another provider") }, ...Object.keys(PRESETS)]} value={product} onChange={(e) => choose(e.currentTarget.value)} />}
      <TextInput label={t("Name on the sign-in button")} required {...bind("name")} />
      <TextInput label={t("Issuer URL")} required placeholder={PRESETS[product]?.example} {...bind("issuer")} />
      <TextInput label={t("Client ID")} required {...bind("client_id")} />
      <PasswordInput label={t("Client secret")} description={before.configured && t("Leave this field empty to keep the stored secret. A new issuer needs it again.")} value={secret} onChange={(e) => setSecret(e.currentTarget.value)} autoComplete="new-password" />
      <TextInput label={t("Scopes")} required {...bind("scopes")} />
      <TextInput label={t("Claim that identifies a user permanently")} description={t("Changing it or the issuer invalidates all links to accounts.")} required {...bind("subject_claim")} />
      <TextInput label={t("Claim that holds the sign-in name")} description={t("It selects the account at a user’s first sign-in, so users must not be able to change it. An email claim must be verified.")} required {...bind("login_claim")} />
      <Textarea label={t("Trusted CAs for the provider")} description={t("Paste certificates in PEM format. If empty, the system’s trust store is used.")} autosize minRows={1} maxRows={4} {...bind("ca")} />
      <TextInput label={t("Audience of access tokens")} description={t("With an audience and a scope, IMAP, POP3 and SMTP accept the provider’s access tokens.")} {...bind("mail_audience")} />
      <TextInput label={t("Scope of access tokens")} {...bind("mail_scope")} />
      <Switch label={t("The provider always requires a second factor")} {...toggle("enforces_mfa")} />
      <Switch label={t("Let users sign in with this provider")} description={t("A trial sign-in works while this is off.")} {...toggle("enabled")} />
    </Editor>
  );
}
