import { language } from "../../shared/language";

/** Returns a heading as it is written within a sentence. German nouns keep their capitals. */
export function inSentence(heading: string): string {
  return language === "de" ? heading : heading.toLowerCase();
}
