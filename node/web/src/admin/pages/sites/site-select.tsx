import { Select } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";

import { api } from "../../../shared/api/client";
import { t } from "../../../shared/language";
import { describeSite, siteChoices } from "./model";

export function useSites() {
  return useQuery({ queryKey: ["sites"], queryFn: () => api("get", "/sites") }).data;
}

export function useHasSeveralSites(): boolean {
  return (useSites()?.sites.length ?? 0) > 1;
}

/** Returns the site column for a list of accounts, unless there is only one site. */
export function useSiteColumns() {
  return useHasSeveralSites() ? [{ title: t("Site"), cell: describeSite, by: "site" as const }] : [];
}

interface SiteSelectProps {
  /** The site, or an empty string for none. */
  value: string;
  onChange: (site: string) => void;
  label?: string;
  description?: string;
  placeholder?: string;
  error?: string;
  readOnly?: boolean;
  required?: boolean;
}

/** Selects a site. An optional field is hidden while there is nothing to choose. */
export function SiteSelect({ value, onChange, label, readOnly, required, ...props }: SiteSelectProps) {
  const choices = siteChoices(useSites()?.sites ?? [], value);
  if (!required && choices.length < 2 && value === "") return null;
  return (
    <Select
      {...props}
      label={label ?? t("Site")}
      data={choices}
      value={value || null}
      onChange={(site) => onChange(site ?? "")}
      disabled={readOnly}
      clearable={!required}
      allowDeselect={!required}
    />
  );
}

/** Selects the site of a user or room. `exists` is false for an account that is being created. */
export function AccountSiteSelect({ exists, ...props }: SiteSelectProps & { exists: boolean }) {
  const description = exists
    ? t("Changing the site does not move the mailbox. Move it under System › Cluster › Moves.")
    : t("The mailbox is created in this site.");
  return <SiteSelect {...props} description={description} placeholder={t("automatic|site")} />;
}

/** Selects the site of the accounts to which no rule gives one. */
export function DefaultSiteSelect(props: Pick<SiteSelectProps, "value" | "onChange" | "readOnly">) {
  const site = useSites()?.main_site ?? "";
  return (
    <SiteSelect
      {...props}
      label={t("Default site")}
      description={t("For accounts to which no rule gives a site")}
      placeholder={t("none; new mailboxes are created in {site}", { site })}
    />
  );
}
