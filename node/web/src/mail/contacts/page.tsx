import "../more-styles";

export default function ContactsPage() {
  return null;
}
