import "../more-styles";

export default function SettingsPage() {
  return null;
}
