import { Menu } from "@mantine/core";
import { useMutation } from "@tanstack/react-query";

import { set } from "../../mail/jmap/client";
import { t } from "../../shared/language";
import { ProblemAlert } from "../../shared/parts/feedback";
import { ADMIN_LANGUAGES, preferences } from "../language";

const nativeName = (code: string) => new Intl.DisplayNames(code, { type: "language" }).of(code) ?? code;

/** The language section of the account menu. It stores the preference that webmail also uses. */
export function LanguageMenu({ userId }: { userId: string }) {
  const save = useMutation({
    mutationFn: (language: string) => set("Preferences", { accountId: `a${userId.replaceAll("-", "")}`, update: { singleton: { language } } }),
    // Modules translate their texts once, when they are loaded.
    onSuccess: () => location.reload(),
  });
  return (
    <>
      <Menu.Label>{t("Language")}</Menu.Label>
      <Menu.RadioGroup value={preferences.language} onChange={(language) => save.mutate(language)}>
        <Menu.RadioItem value="" closeMenuOnClick={false}>{t("System default")}</Menu.RadioItem>
        {ADMIN_LANGUAGES.map((code) => <Menu.RadioItem key={code} value={code} lang={code} closeMenuOnClick={false}>{nativeName(code)}</Menu.RadioItem>)}
      </Menu.RadioGroup>
      <ProblemAlert error={save.error} />
    </>
  );
}
